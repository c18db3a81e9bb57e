package resource_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/kubelist"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/cli/resource"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

const exitFindings = 79

// istioCluster is a Kubernetes cluster with Istio. A nil one is not selected.
type istioCluster struct {
	istio.Configuration
	objects    string // YAML
	pods       []istio.Pod
	denied     []string
	secretsErr error
	trust      *adminpb.TrustStatusResponse
	injectors  migrate.Injectors
	handshake  *health.Check
}

func (c *istioCluster) read(context.Context, command.Kubernetes, string, mesh.ClusterDomain) (*resource.Cluster, error) {
	objects, findings := config.DecodeForKubernetes([]config.File{{Data: []byte(c.objects)}}, "")
	var analyzed analyze.Cluster
	out := &resource.Cluster{}
	for _, o := range objects {
		analyzed.Updates = append(analyzed.Updates, mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	for _, p := range c.pods {
		w := &mesh.Workload{Name: mesh.WorkloadName{Namespace: p.Namespace, Name: p.Name}, Labels: map[string]string{"app": p.Name}}
		analyzed.Updates = append(analyzed.Updates, mesh.SetWorkload{Workload: w})
	}
	out.Findings = func(namespace string) []mesh.Finding { return append(findings, analyzed.Findings(namespace)...) }
	out.Planned = analyzed.Planned
	out.Istio = func(context.Context, []string) istio.Configuration { return c.Configuration }
	return out, nil
}

func (c *istioCluster) run(t testing.TB, stdin string, args ...string) (stdout string, code int) {
	stdout, _, code = c.runWithStderr(t, stdin, args...)
	return stdout, code
}

func (c *istioCluster) runWithStderr(t testing.TB, stdin string, args ...string) (stdout, stderr string, code int) {
	if c != nil {
		args = append(args, "--context", "east")
	}
	if stdin != "" {
		args = append(args, "-")
	}
	var out, errs strings.Builder
	streams := command.Config{In: strings.NewReader(stdin), Out: &out, Err: &errs, Env: func(string) string { return "" },
		DefaultSocket: "/none"}
	streams.Tunnel = func(command.Kubernetes) (command.Tunnel, error) {
		return command.Tunnel{}, errors.New("no control plane")
	}
	code = command.Run(t.Context(), streams, clitest.Root(func(g *command.Globals) []*cobra.Command {
		return resource.Commands(g, resource.Config{
			Analyze: analyze.Alone, Differences: analyze.Differences, Kubernetes: c.read, Pods: kubelist.CompiledPods, Migration: c.migration,
		})
	}), args)
	if code != 0 && code != exitFindings {
		t.Fatalf("%v: exit %d: %s", args, code, errs.String())
	}
	return out.String(), errs.String(), code
}

// errors returns "CODE path" of each finding of analyze about the meshConfig. With files, they must be only warnings.
func (c *istioCluster) errors(t *testing.T, files string) (found []string) {
	t.Helper()
	out, code := c.run(t, files, "analyze", "-o", "json")
	var doc struct{ Findings []command.Finding }
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&doc); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, f := range doc.Findings {
		if strings.HasPrefix(f.Code, "ISM014") && f.Fix != "" {
			found = append(found, strings.TrimSpace(f.Code+" "+f.Path))
		}
	}
	if (code == exitFindings) != (len(found) > 0 && files == "") {
		t.Errorf("exit %d with the errors %v", code, found)
	}
	return found
}

// plan returns the plan, and "NAME=STATE" of its namespaces.
func (c *istioCluster) plan(t *testing.T, files string) (plan migrate.Plan, states string) {
	t.Helper()
	out, code := c.run(t, files, "migrate", "-o", "json")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&plan); err != nil || (code == exitFindings) != (plan.BlockerCount() > 0) {
		t.Fatalf("exit %d, %v: %s", code, err, out)
	}
	for _, n := range plan.Namespaces {
		states += fmt.Sprintf(" %s=%s", n.Name, n.State)
	}
	return plan, strings.TrimSpace(states)
}

// apply stores the output of migrate -o yaml.
func (c *istioCluster) apply(t *testing.T) {
	t.Helper()
	out, code := c.run(t, "", "migrate", "-o", "yaml")
	objects, findings := config.Decode([]config.File{{Data: []byte(out)}}, "")
	if code != 0 || len(objects) != 1 || config.HasError(findings) {
		t.Fatalf("exit %d, %v:\n%s", code, findings, out)
	}
	c.Settings = objects[0].JSON
}

func istioRoot(t testing.TB, lifetime time.Duration) *istio.Source {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(lifetime)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return &istio.Source{Kind: "ConfigMap", Namespace: "istio-system", Name: istio.RootMap, Text: text}
}

func revision(name, meshConfig string) istio.Source {
	return istio.Source{Kind: "ConfigMap", Namespace: "istio-system", Name: name, Text: meshConfig}
}

func configMap(namespace, name, meshConfig string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, namespace: %s}, data: {mesh: %q}}\n",
		name, namespace, meshConfig)
}

func meshSettings(spec string) string {
	kind, _ := config.KindNamed(config.KindMeshSettings)
	return "---\n{apiVersion: " + kind.APIVersion() + ", kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: " +
		spec + "}\n"
}

func istioObject(group, kind, namespace, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: %s.istio.io/v1, kind: %s, metadata: {name: %s, namespace: %s}, spec: %s}\n",
		group, kind, name, namespace, spec)
}

func TestAnalyzeComparesMeshConfigWithMeshSettings(t *testing.T) {
	const (
		closed     = "outboundTrafficPolicy: {mode: REGISTRY_ONLY}"
		authorizer = "extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: a.b.svc.cluster.local, port: 1%s}}]"
	)
	istio := func(meshConfig string) string { return configMap("istio-system", "istio", meshConfig) }
	for name, c := range map[string]struct {
		files string
		want  []string
	}{
		"Istio's defaults": {istio("{rootNamespace: istio-system, trustDomain: cluster.local, defaultServiceExportTo: ['*']}"), nil},
		"empty":            {istio(""), nil},
		"no protection":    {istio("{connectTimeout: 1s, newField: 1, pathNormalization: {normalization: NONE}}"), nil},
		"another map":      {configMap("shop", "web", closed), nil},
		"three settings": {istio("{rootNamespace: mesh, " + closed + ", pathNormalization: {normalization: MERGE_SLASHES}}"),
			[]string{"ISM0140 rootNamespace", "ISM0140 outboundTrafficPolicy", "ISM0140 pathNormalization"}},
		"protobuf spelling": {istio("root_namespace: mesh"), []string{"ISM0140 rootNamespace"}},
		"other root here":   {istio("") + meshSettings("{rootNamespace: mesh}"), []string{"ISM0140 rootNamespace"}},
		"stricter here": {istio("{pathNormalization: {normalization: MERGE_SLASHES}, defaultServiceExportTo: [., a]}") +
			meshSettings("{"+closed+", pathNormalization: {normalization: DECODE_AND_MERGE_SLASHES}, defaultServiceExportTo: [.]}"), nil},
		"wider export": {istio("defaultServiceExportTo: [.]") + meshSettings("{defaultServiceExportTo: [., a]}"),
			[]string{"ISM0140 defaultServiceExportTo"}},
		"trust domain":    {istio("trustDomain: corp.example"), []string{"ISM0140 trustDomain"}},
		"same authorizer": {istio(fmt.Sprintf(authorizer, "")) + meshSettings("{"+fmt.Sprintf(authorizer, "")+"}"), nil},
		"authorizer fails open": {istio(fmt.Sprintf(authorizer, "")) + meshSettings("{"+fmt.Sprintf(authorizer, ", failOpen: true")+"}"),
			[]string{"ISM0140 extensionProviders"}},
		"invalid authorizer": {istio(fmt.Sprintf(authorizer, "00000")), []string{"ISM0140 extensionProviders[0]"}},
		"trusted proxies": {istio("defaultConfig: {gatewayTopology: {numTrustedProxies: 2}}"),
			[]string{"ISM0140 defaultConfig.gatewayTopology.numTrustedProxies"}},
		"misspelt mode":              {istio("outboundTrafficPolicy: {mode: REGISTRYONLY}"), []string{"ISM0140 outboundTrafficPolicy.mode"}},
		"not YAML":                   {istio("a: [b"), []string{"ISM0141"}},
		"too deep":                   {istio(strings.Repeat("{a: ", 3000) + "1" + strings.Repeat("}", 3000)), []string{"ISM0141"}},
		"a tenant's":                 {configMap("shop", "istio", closed), []string{"ISM0145"}},
		"an operator for gateways":   {istio(closed) + meshSettings("{"+closed+"}") + operator("{profile: empty}"), nil},
		"an operator without istiod": {istio(closed) + meshSettings("{"+closed+"}") + operator("{components: {pilot: {enabled: false}}}"), nil},
		"an operator for istiod": {operator("{profile: empty, components: {pilot: {enabled: true}}, meshConfig: {" + closed + "}}"),
			[]string{"ISM0140 outboundTrafficPolicy"}},
		"not a mapping": {istio("- a"), []string{"ISM0141"}},
		"revisions":     {istio("") + configMap("istio-system", "istio-canary", closed) + meshSettings("{"+closed+"}"), []string{"ISM0142"}},
		"AKS merges two maps": {configMap("aks-istio-system", "istio-asm-1-27", "accessLogFile: /dev/stdout") +
			configMap("aks-istio-system", "istio-shared-configmap-asm-1-27", closed),
			[]string{"ISM0140 rootNamespace", "ISM0140 outboundTrafficPolicy"}},
		"IstioOperator in a list": {"{apiVersion: v1, kind: List, items: [{apiVersion: install.istio.io/v1alpha1, kind: IstioOperator, " +
			"spec: {meshConfig: {" + closed + "}, values: {meshConfig: {rootNamespace: mesh}}}}]}",
			[]string{"ISM0140 rootNamespace", "ISM0140 outboundTrafficPolicy"}},
	} {
		if diff := cmp.Diff(c.want, (*istioCluster)(nil).errors(t, c.files)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAnalyzeComparesTheClustersMeshConfig(t *testing.T) {
	c := &istioCluster{}
	c.MeshConfigs = []istio.Source{revision("istio-asm-managed", "rootNamespace: mesh")}
	for files, want := range map[string][]string{
		"":                                    {"ISM0140 rootNamespace"},
		meshSettings("{}"):                    {"ISM0140 rootNamespace"},
		meshSettings("{rootNamespace: mesh}"): nil,
		istioObject("security", "PeerAuthentication", "shop", "a", "{}"): nil,
	} {
		if diff := cmp.Diff(want, c.errors(t, files)); diff != "" {
			t.Errorf("with the files %q (-want +got):\n%s", files, diff)
		}
	}
}

const strictIstio = "{trustDomain: corp.example, outboundTrafficPolicy: {mode: REGISTRY_ONLY}, defaultConfig: {concurrency: 2}"

// beforeInstallation has Istio's sidecars in two namespaces.
func beforeInstallation(t testing.TB) *istioCluster {
	c := &istioCluster{pods: []istio.Pod{
		{Namespace: "bank", Name: "a", Role: istio.IstioSidecar},
		{Namespace: "shop", Name: "a", Role: istio.IstioSidecar},
		{Namespace: "shop", Name: "b", Role: istio.IstioSidecar},
	}}
	c.MeshConfigs, c.Root = []istio.Source{revision("istio", strictIstio+"}")}, istioRoot(t, time.Hour)
	return c
}

func (c *istioCluster) install() { c.Installed, c.TrustDomain = true, "east.mesh.example" }

func (c *istioCluster) addAlias() {
	c.MeshConfigs[0].Text = strictIstio + ", trustDomainAliases: [east.mesh.example, west.mesh.example], caCertificates: [{pem: x}]}"
}

func TestMigrateFollowsAMove(t *testing.T) {
	c := beforeInstallation(t)
	expect := func(wantStates, wantNext string) migrate.Plan {
		t.Helper()
		plan, states := c.plan(t, "")
		text, _ := c.run(t, "", "migrate")
		removable := strings.Contains(text, "Istio can be removed")
		if states != wantStates || !strings.Contains(plan.Next, wantNext) || removable != plan.IstioRemovable {
			t.Fatalf("want %s and %q, got:\n%s", wantStates, wantNext, text)
		}
		return plan
	}
	plan := expect("bank=ready shop=ready", "Install Isthmus")
	var want map[string]any
	if err := yaml.Unmarshal(fmt.Appendf(nil, `{
		values: {gateway: {type: ClusterIP}, injection: {istioLabel: false}, proxy: {concurrency: 2}}, spec: {
		routeByHost: true, outboundTrafficPolicy: {mode: REGISTRY_ONLY}, trustDomainAliases: [corp.example], trustIstio: {corp.example: [%q]}}}`,
		c.Root.Text), &want); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, map[string]any{"values": plan.HelmValues, "spec": plan.MeshSettings["spec"]}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	c.install()
	c.trust = &adminpb.TrustStatusResponse{}
	c.Settings = []byte(`{"metadata": {"annotations": {"a": "b"}}, "spec": {"loadHosts": "All"}}`)
	expect("bank=blocked shop=blocked", "Apply the MeshSettings")
	c.apply(t)
	if stored := string(c.Settings); !strings.Contains(stored, `"loadHosts":"All"`) || !strings.Contains(stored, `{"a":"b"}`) {
		t.Errorf("the user's settings are lost: %s", stored)
	}
	expect("bank=blocked shop=blocked", "trust root certify")
	c.certify(t)
	if plan = expect("bank=blocked shop=blocked", "patch configmap"); !strings.Contains(plan.IstioChanges[0], "add east.mesh.example to") {
		t.Errorf("changes in Istio: %q", plan.IstioChanges)
	}
	c.addAlias()
	expect("bank=blocked shop=blocked", "istio-handshake")
	c.handshake = &health.Check{Status: health.OK}
	if plan = expect("bank=ready shop=ready", "Move 1 pod in bank"); strings.Contains(fmt.Sprint(plan.MeshSettings), "mesh.example") {
		t.Errorf("a member's trust domain became an alias: %v", plan.MeshSettings)
	}
	c.pods[1].Role = istio.Isthmus
	expect("bank=ready shop=moving", "Move 1 pod in shop")
	c.pods[2].Role = istio.IsthmusUnlabelled
	expect("bank=ready shop=blocked", "bank")
	c.pods[2].Role, c.pods[0].Role = istio.Isthmus, istio.IstioIngress
	expect("bank=ready shop=moved", "pod/a with the label isthmus.dev/inject=enabled")
	c.pods[0].Role = istio.Isthmus
	expect("bank=moved shop=moved", "Istio can be removed")
	c.MeshConfigs = nil
	expect("bank=moved shop=moved", "Stop trusting")
	c.apply(t)
	if expect("bank=moved shop=moved", "None"); !strings.Contains(string(c.Settings), "REGISTRY_ONLY") {
		t.Errorf("the protection left with Istio: %s", c.Settings)
	}
}

func TestMigrateIsNeverReadyOnBadInput(t *testing.T) {
	forbidden := errors.New("forbidden")
	invalid := func(namespace string) string {
		return istioObject("security", "AuthorizationPolicy", namespace, "a", "{action: PERMIT}")
	}
	for name, c := range map[string]struct {
		change     func(*istioCluster)
		message    string
		noSettings bool // -o yaml must print nothing
	}{
		"not YAML":        {func(c *istioCluster) { c.MeshConfigs[0].Text = "a: [" }, "does not parse", true},
		"may not get":     {func(c *istioCluster) { c.MeshConfigs[0].Err = forbidden }, "forbidden", true},
		"may not list":    {func(c *istioCluster) { c.Unlisted = forbidden }, "forbidden", true},
		"no MeshSettings": {func(c *istioCluster) { c.Settings, c.SettingsErr = nil, forbidden }, "forbidden", true},
		"no pods":         {func(c *istioCluster) { c.denied = []string{"pods"} }, "no permission", true},
		"no meshConfig":   {func(c *istioCluster) { c.MeshConfigs = nil }, "no meshConfig", true},
		"revisions": {func(c *istioCluster) { c.MeshConfigs = append(c.MeshConfigs, revision("istio-next", "")) },
			"differ in outboundTrafficPolicy, trustDomain", true},
		"expired root":  {func(c *istioCluster) { c.Root = istioRoot(t, -time.Hour) }, "expired on", true},
		"damaged root":  {func(c *istioCluster) { c.Root.Text = "x" }, "no PEM certificate", true},
		"replaced root": {func(c *istioCluster) { c.Root = istioRoot(t, time.Hour) }, "was replaced", false},
		"no root":       {func(c *istioCluster) { c.Root = nil }, istio.RootMap, false},
		"no federation": {func(c *istioCluster) { c.TrustDomain = "" }, "no federation", false},
		"root policy":   {func(c *istioCluster) { c.objects = invalid("istio-system") }, "PERMIT", false},
		"a guard that misses": {func(c *istioCluster) {
			c.pods = append(c.pods, istio.Pod{Namespace: "istio-system", Name: "public", Role: istio.IstioIngress})
			c.objects = istioObject("networking", "Gateway", "istio-system", "a",
				"{selector: {app: public}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}") +
				istioObject("security", "AuthorizationPolicy", "istio-system", "a",
					"{selector: {matchLabels: {app: public}}, action: DENY, rules: [{to: [{operation: {ports: ['8080']}}]}]}")
		}, "has the port 8080", false},
		"unmet TLS": {func(c *istioCluster) {
			c.objects = istioObject("networking", "Sidecar", "istio-system", "a",
				"{workloadSelector: {labels: {app: a}}, ingress: [{port: {number: 80, protocol: HTTPS}, tls: {mode: SIMPLE}}]}")
		}, "port 80 is closed", false},
		"DISABLE": {func(c *istioCluster) {
			c.objects = istioObject("security", "PeerAuthentication", "shop", "a", "{mtls: {mode: DISABLE}}")
		},
			"with DISABLE", false},
	} {
		cluster := beforeInstallation(t)
		cluster.install()
		cluster.addAlias()
		cluster.apply(t)
		c.change(cluster)
		plan, states := cluster.plan(t, "")
		said := slices.ContainsFunc(plan.Blockers, func(f mesh.Finding) bool { return strings.Contains(f.Message, c.message) && f.Fix != "" })
		if strings.Contains(states, "ready") || !said || plan.IstioRemovable {
			t.Errorf("%s: %s, want a blocker with %q: %+v", name, states, c.message, plan.Blockers)
		}
		if out, code := cluster.run(t, "", "migrate", "-o", "yaml"); strings.Contains(out, "kind: MeshSettings") == c.noSettings {
			t.Errorf("%s: -o yaml exits with %d and prints %q", name, code, out)
		}
	}
	cluster := beforeInstallation(t)
	cluster.objects = invalid("shop")
	if _, states := cluster.plan(t, ""); states != "bank=ready shop=blocked" {
		t.Errorf("an invalid policy in shop: %s", states)
	}
}

func TestMigrateReadsAnIstioOperator(t *testing.T) {
	plan, states := (*istioCluster)(nil).plan(t, `
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
spec:
  profile: minimal
  namespace: mesh
  components: {cni: {enabled: true}, egressGateways: [{name: e, enabled: true}]}
  meshConfig: {accessLogFile: /dev/stdout, connectTimeout: 1s, enableAutoMtls: false}
`+istioObject("security", "PeerAuthentication", "shop", "a", "{mtls: {mode: STRICT}}"))
	got, _ := json.Marshal([]any{states, plan.HelmValues, plan.MeshSettings["spec"], plan.Warnings[0].Path})
	const want = `["shop=ready",{"cni":{"chained":false,"enabled":true},"gateway":{"type":"ClusterIP"},"injection":{"istioLabel":false}},` +
		`{"accessLogFile":"/dev/stdout","rootNamespace":"mesh","routeByHost":true},"connectTimeout"]`
	if notes := strings.Join(plan.Unchecked, "\n"); string(got) != want || !strings.Contains(notes, "running pods") {
		t.Errorf("got  %s\nwant %s\n%s", got, want, notes)
	}
}

func TestMigrateEnablesWhatEnvoyFiltersNeed(t *testing.T) {
	const filters = `
{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: f, namespace: shop}, spec: {configPatches: [
  {applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, patch: {operation: INSERT_FIRST, value: {name: f, typed_config: {
    '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua, inlineCode: return}}}},
  {applyTo: NETWORK_FILTER, match: {context: SIDECAR_INBOUND}, patch: {operation: MERGE, value: {typed_config: {
    '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager,
    http_protocol_options: {header_key_format: {stateful_formatter: {name: f, typed_config: {
      '@type': type.googleapis.com/envoy.extensions.http.header_formatters.preserve_case.v3.PreserveCaseFormatterConfig}}}}}}}}]}}`
	plan, states := (&istioCluster{}).plan(t, filters)
	want := map[string]any{
		"routeByHost":   true,
		"luaNamespaces": []any{"shop"}, "defaultConfig": map[string]any{"proxyHeaders": map[string]any{"preserveHttp1HeaderCase": true}},
	}
	if diff := cmp.Diff(want, plan.MeshSettings["spec"]); diff != "" || states != "shop=ready" {
		t.Errorf("%s, with MeshSettings (-want +got):\n%s", states, diff)
	}
	if !strings.Contains(strings.Join(plan.Differences, "\n"), "can read the keys") {
		t.Errorf("no word of what Lua can do: %q", plan.Differences)
	}
}
