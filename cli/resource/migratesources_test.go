package resource_test

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/config/istio"
)

func operator(spec string) string {
	return "---\n{apiVersion: install.istio.io/v1alpha1, kind: IstioOperator, spec: " + spec + "}\n"
}

func TestMigrateAddsNoGateway(t *testing.T) {
	c := beforeInstallation(t)
	c.pods[0].Role, c.pods[1].Role = istio.IstioIngress, istio.IstioEgress
	for _, files := range []string{"", operator("{profile: demo}")} {
		if plan, _ := c.plan(t, files); plan.HelmValues["ingress"] != nil || plan.HelmValues["egress"] != nil {
			t.Errorf("with the files %q, the values are %v", files, plan.HelmValues)
		}
	}
}

func TestMigrateTrustsOnlyIstiosNamespace(t *testing.T) {
	files, fingerprints := "", map[string]string{}
	for _, namespace := range []string{"apps", "istio-system", "mesh"} {
		root := istioRoot(t, time.Hour)
		block, _ := pem.Decode([]byte(root.Text))
		fingerprints[namespace] = fmt.Sprintf("%X", sha256.Sum256(block.Bytes))
		files += configMap(namespace, "istio", "rootNamespace: from-"+namespace) + fmt.Sprintf(
			"---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, namespace: %s}, data: {root-cert.pem: %q}}\n",
			root.Name, namespace, root.Text)
	}
	for want, flags := range map[string][]string{"istio-system": nil, "mesh": {"--istio-namespace", "mesh"}} {
		out, errs, code := (*istioCluster)(nil).runWithStderr(t, files, append([]string{"migrate", "-o", "yaml"}, flags...)...)
		root := "from ConfigMap " + want + "/istio-ca-root-cert"
		if code != 0 || !strings.Contains(out, "rootNamespace: from-"+want) || strings.Count(out, "BEGIN CERT") != 1 ||
			!strings.Contains(errs, root) || !strings.Contains(strings.ReplaceAll(errs, ":", ""), fingerprints[want]) ||
			strings.Contains(errs, "--istio-namespace") != (flags == nil) {
			t.Errorf("%v: exit %d, want the settings and the root of %s:\n%s%s", flags, code, want, out, errs)
		}
	}
}

func TestMigrateYAMLReportsWhatItLoses(t *testing.T) {
	for name, c := range map[string]struct {
		files, stderr string
		fails         bool
	}{
		"Helm values":          {"meshConfig: {rootNamespace: mesh}", "no meshConfig", true},
		"an empty export":      {"\n", "no meshConfig", true},
		"only gateways":        {operator("{profile: empty}"), "no meshConfig", true},
		"a broken document":    {operator("{}") + "---\nspec:\n\ta: b\n", "ISM0106", true},
		"another namespace":    {configMap("mesh", "istio", "{}"), "--istio-namespace", true},
		"an unsupported field": {operator("{meshConfig: {connectTimeout: 1s}}"), "connectTimeout", false},
		"a member's alias":     {operator("{meshConfig: {trustDomainAliases: [west.mesh.example]}}"), "west.mesh.example", false},
		"an invalid policy":    {operator("{}") + istioObject("security", "AuthorizationPolicy", "a", "a", "{action: PERMIT}"), "PERMIT", false},
	} {
		out, errs, code := (*istioCluster)(nil).runWithStderr(t, c.files, "migrate", "-o", "yaml")
		if (code != 0) != c.fails || strings.Contains(out, "kind: MeshSettings") == c.fails || !strings.Contains(errs, c.stderr) {
			t.Errorf("%s: exit %d, want %q on stderr:\n%s%s", name, code, c.stderr, out, errs)
		}
	}
}

func TestTenantsMeshConfigDoesNotProlongTrust(t *testing.T) {
	c := beforeInstallation(t)
	c.install()
	c.apply(t)
	c.pods, c.MeshConfigs, c.Ignored = nil, nil, []string{"ConfigMap shop/istio"}
	if c.apply(t); strings.Contains(string(c.Settings), "trustIstio") {
		t.Errorf("after Istio's removal: %s", c.Settings)
	}
}

func TestAnalyzeRejectsFilesThatLoseAProtectionDuringAMove(t *testing.T) {
	c := beforeInstallation(t)
	out, code := c.run(t, meshSettings(fmt.Sprintf("{trustIstio: {corp.example: [%q]}}", c.Root.Text)), "analyze")
	if code != exitFindings || !strings.Contains(out, "error ISM0140") {
		t.Errorf("exit %d:\n%s", code, out)
	}
}
