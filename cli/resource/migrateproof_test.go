package resource_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh/health"
)

// prepared is a cluster whose next step is a move.
func prepared(t *testing.T) *istioCluster {
	c := beforeInstallation(t)
	c.install()
	c.addAlias()
	c.apply(t)
	c.certify(t)
	c.handshake = &health.Check{Status: health.OK}
	return c
}

// stepText returns the purposes and the commands of the steps of one kind.
func stepText(steps []migrate.Step, id string) (text string) {
	for _, s := range steps {
		if s.ID == id {
			text += s.Purpose + "\n" + strings.Join(s.Commands, "\n") + "\n"
		}
	}
	return text
}

func TestMigratePrintsNoMoveBeforeAHandshake(t *testing.T) {
	for name, c := range map[string]struct {
		check    *health.Check
		oneMoved bool
		moves    bool
	}{
		"verified":                 {&health.Check{Status: health.OK}, false, true},
		"not made":                 {nil, false, false},
		"no pod is reached":        {&health.Check{Status: health.Warn}, false, false},
		"rejected":                 {&health.Check{Status: health.Fail}, false, false},
		"rejected during the move": {&health.Check{Status: health.Fail}, true, false},
		"the rest is not reached":  {&health.Check{Status: health.Warn}, true, true},
	} {
		cluster := prepared(t)
		cluster.handshake = c.check
		if c.oneMoved {
			cluster.pods[0].Role = istio.Isthmus
		}
		plan, states := cluster.plan(t, "")
		moves := stepText(plan.Steps, "move")+stepText(plan.Steps, "replace") != ""
		if moves != c.moves || strings.Contains(states, "ready") != c.moves {
			t.Errorf("%s: %s, want moves %t: %+v", name, states, c.moves, plan.Steps)
		}
	}
	cluster := prepared(t)
	cluster.trust, cluster.handshake = nil, nil
	plan, _ := cluster.plan(t, "")
	position := func(id string) int {
		return slices.IndexFunc(plan.Steps, func(s migrate.Step) bool { return s.ID == id })
	}
	if check := position("verify"); check < 0 || check > 1 || position("move") < check {
		t.Errorf("without a control plane, want the check among the first two steps, and then a move: %+v", plan.Steps)
	}
}

func TestMigrateBlocksAFederationThatCoversIstiosDomain(t *testing.T) {
	c := prepared(t)
	c.TrustDomain = "east.example"
	plan, states := c.plan(t, "")
	if states != "bank=blocked shop=blocked" || !strings.Contains(fmt.Sprint(plan.Blockers), "federation's name") {
		t.Errorf("%s: %v", states, plan.Blockers)
	}
}

func TestGatewayIsMovedOnlyWhenItServes(t *testing.T) {
	const ours = "{name: isthmus-proxy}"
	labels := "gateway.istio.io/managed: a, gateway.networking.k8s.io/gateway-name: api, security.istio.io/tlsMode: istio"
	for status, want := range map[string]string{
		"conditions: [{type: Programmed, status: 'True'}]":  "door=moved",
		"conditions: [{type: Programmed, status: 'False'}]": "door=moving",
		"": "door=moving",
		"conditions: [{type: Programmed, status: 'True'}], listeners: [{conditions: [{type: Programmed, status: 'False'}]}]": "door=moving",
	} {
		c := prepared(t)
		c.objects = manifest("apps/v1 Deployment", "isthmus-system/isthmus-provisioner", "", "") +
			controlled("Deployment", "door/api-istio", labels, "", ours, ours) + manifest("gateway.networking.k8s.io/v1 Gateway", "door/api", "",
			"spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}, status: {"+status+"}")
		if plan, states := c.plan(t, ""); !strings.Contains(states, want) || (stepText(plan.Steps, "wait") == "") != (want == "door=moved") {
			t.Errorf("status {%s}: %s, want %s: %+v", status, states, want, plan.Steps)
		}
	}
}

func TestMigrateAccountsForWhatEntersThroughIstio(t *testing.T) {
	gateway := func(spec, status string) string {
		return manifest("gateway.networking.k8s.io/v1 Gateway", "shop/site", "",
			"spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}], "+spec+"}, status: {"+status+"}")
	}
	class := func(controller, metadata string) string {
		return manifest("networking.k8s.io/v1 IngressClass", "/public", metadata, "spec: {controller: "+controller+"}")
	}
	ingress := func(metadata, spec string) string {
		return manifest("networking.k8s.io/v1 Ingress", "shop/a", metadata, "spec: {"+spec+"}")
	}
	issuer := func(kind, class string) string {
		return manifest("cert-manager.io/v1 "+kind, "shop/acme", "", "spec: {acme: {solvers: [{dns01: {}}, {http01: {ingress: {"+class+"}}}]}}")
	}
	const istio, isDefault = "istio.io/ingress-controller", "annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}"
	expectVerdicts(t, map[string]verdict{
		"a Service of its name": {gateway("", "") + serviceOf("shop/site-istio", "a", "", ""), "shop", "no step hands it over"},
		"a Service by address":  {gateway("addresses: [{type: Hostname, value: a.test}]", ""), "shop", "no step hands it over"},
		"served in another way": {gateway("", "conditions: [{type: Programmed, status: 'True'}]"), "shop", "no step hands it over"},
		"Istio's class":         {class(istio, "") + ingress("", "ingressClassName: public"), "shop", "Ingress shop/a"},
		"the default class":     {class(istio, isDefault) + ingress("", ""), "shop", "Ingress shop/a"},
		"the annotation":        {ingress("annotations: {kubernetes.io/ingress.class: istio}", ""), "shop", "Ingress shop/a"},
		"another controller":    {class("a.test/b", isDefault) + ingress("", "ingressClassName: public"), "", ""},
		"the annotation precedes": {class(istio, "") +
			ingress("annotations: {kubernetes.io/ingress.class: b}", "ingressClassName: public"), "", ""},
		"no class":               {ingress("", ""), "", ""},
		"an Issuer":              {issuer("Issuer", "class: istio"), "shop", "Issuer shop/acme"},
		"a ClusterIssuer":        {class(istio, "") + issuer("ClusterIssuer", "ingressClassName: public"), "bank shop", "renewals"},
		"another class's issuer": {issuer("Issuer", "class: b"), "", ""},
	})
}

func TestMigrateAccountsForIstiosValues(t *testing.T) {
	for _, c := range []struct{ values, meshConfig, carried, named string }{
		{"global: {proxy: {resources: {limits: {cpu: '4'}}}}", "", `"resources":{"limits":{"cpu":"4"}}`, ""},
		{"global: {proxy: {excludeInboundPorts: 22, includeIPRanges: ''}}", "", `"excludeInboundPorts":"22","includeIPRanges":""`, ""},
		{"pilot: {cni: {enabled: true}}", "", `"cni":{"chained":false,"enabled":true}`, ""},
		{"global: {hub: a.test, mountMtlsCerts: false}, pilot: {replicaCount: 3, env: {}}", "defaultConfig: {discoveryAddress: a}", "", ""},
		{"sidecarInjectorWebhook: {enableNamespacesByDefault: true}", "", "", "sidecarInjectorWebhook.enableNamespacesByDefault"},
		{"sidecarInjectorWebhook: {rewriteAppHTTPProbe: false}", "", "", "sidecarInjectorWebhook.rewriteAppHTTPProbe"},
		{"sidecarInjectorWebhook: {revisionLabelPrecedence: namespace}, pilot: {terminationGracePeriodSeconds: 30}", "", "", ""},
		{"sidecarInjectorWebhook: {revisionLabelPrecedence: pod}", "", "", "sidecarInjectorWebhook.revisionLabelPrecedence"},
		{"global: {ofALaterRelease: false}", "", "", "global.ofALaterRelease"},
		{"pilot: {env: {PILOT_FILTER_GATEWAY_CLUSTER_CONFIG: 'true'}}", "", "", "env.PILOT_FILTER_GATEWAY_CLUSTER_CONFIG"},
		{"", "extensionProviders: [{name: a, opentelemetry: {service: b.c.svc.cluster.local, port: 4317}}]", "", "--otlp-endpoint"},
		{"", "defaultConfig: {proxyMetadata: {A: b, ISTIO_META_DNS_CAPTURE: 'true'}}", "", "over: meshConfig.defaultConfig.proxyMetadata.A "},
		{"pilot: {env: {ISTIO_DUAL_STACK: 'true'}}", "defaultConfig: {proxyMetadata: {ISTIO_DUAL_STACK: 'true'}}", `"dualStack":true`, ""},
		{"", "ofALaterRelease: 1", "", "ofALaterRelease"},
	} {
		cluster := beforeInstallation(t)
		cluster.objects, cluster.MeshConfigs[0].Text = injectorValues("{"+c.values+"}"), "{"+c.meshConfig+"}"
		for source, files := range map[string]string{
			"cluster": "", "ConfigMaps": cluster.objects + configMap("istio-system", "istio", "{"+c.meshConfig+"}"),
			"IstioOperator": operator("{values: {" + c.values + "}, meshConfig: {" + c.meshConfig + "}}"),
		} {
			plan, _ := cluster.plan(t, files)
			values, _ := json.Marshal(plan.HelmValues)
			warnings := fmt.Sprint(plan.Warnings)
			if !strings.Contains(string(values), c.carried) || !strings.Contains(warnings, c.named) ||
				c.named == "" && strings.Contains(warnings, "ISM0173") {
				t.Errorf("%+v from the %s: %s %s", c, source, values, warnings)
			}
		}
	}
	networks := func(second string) string {
		return manifest("v1 ConfigMap", "istio-system/istio", "",
			"data: {meshNetworks: 'networks: {a: {endpoints: [{fromRegistry: a}]}, b: {endpoints: [{"+second+"}]}}'}")
	}
	expectVerdicts(t, map[string]verdict{
		"two clusters":       {networks("fromRegistry: b"), "bank shop", "meshNetworks"},
		"machines' networks": {networks("fromCidr: 192.0.2.0/24"), "", "global.meshNetworks"},
		"unreadable values":  {injectorValues("["), "bank shop", "cannot read Istio's values"},
	})
}

func TestMoveRemovesRevisionLabelsThatOverrideTheNamespace(t *testing.T) {
	for precedence, removes := range map[string]bool{"namespace": false, "pod": true} {
		c := prepared(t)
		c.objects = injectorValues("{global: {}, sidecarInjectorWebhook: {revisionLabelPrecedence: "+precedence+"}}") +
			manifest("v1 Namespace", "/door", "labels: {istio.io/rev: blue}", "") +
			controlled("Deployment", "door/web", "istio.io/rev: green", "", app, istioSidecar) +
			pod("door/single", "labels: {istio.io/rev: green}", istioSidecar)
		plan, _ := c.plan(t, "")
		steps := fmt.Sprint(plan.Steps)
		for _, text := range []string{`{"istio.io/rev":null}`, `{"istio.io/rev":"green"}`, "single without the label istio.io/rev"} {
			if strings.Contains(steps, text) != removes {
				t.Errorf("precedence %s: the steps have %q: got %t, want %t: %s", precedence, text, !removes, removes, steps)
			}
		}
	}
}

func TestMigrateChangesObjectsThroughTheirOwner(t *testing.T) {
	const operator = "ownerReferences: [{kind: IstioRevision, name: default}]"
	for metadata, want := range map[string]struct{ alias, removal string }{
		"": {"patch configmap", "delete --cascade=foreground deployment/istiod"},
		"managedFields: [{manager: kubectl-client-side-apply}]":   {"patch configmap", "deployment/istiod"},
		"managedFields: [{manager: argocd-controller}]":           {"source of argocd-controller", "source of argocd-controller"},
		"annotations: {argocd.argoproj.io/tracking-id: 'mesh:a'}": {"Argo CD's Application mesh,", "Argo CD's Application mesh."},
		operator: {"IstioRevision default", "IstioRevision default"},
		strings.Replace(ofRelease("mesh", "istiod"), "{", "{helm.toolkit.fluxcd.io/name: a, ", 1): {"HelmRelease a", "HelmRelease a"},
		ofRelease("mesh", "istiod-wrapper"): {"upgrade -n istio-system mesh", "deployment/istiod"},
		ofRelease("--x", "istiod"):          {"its Helm release", "its Helm release"},
	} {
		c := beforeInstallation(t)
		labelled := metadata
		if !strings.Contains(metadata, "labels") {
			labelled = "labels: {app: istiod}, " + metadata
		}
		c.objects = manifest("v1 ConfigMap", "istio-system/istio", metadata, "") +
			manifest("apps/v1 Deployment", "istio-system/istiod", labelled, "")
		plan, _ := c.plan(t, "")
		for id, says := range map[string]string{"alias": want.alias, "remove-istio": want.removal} {
			got, direct := stepText(plan.Steps, id), want.removal != want.alias && !strings.HasPrefix(says, "Argo")
			if !strings.Contains(got, says) || strings.Contains(got, "uninstall") || strings.Contains(got, "context east") != direct {
				t.Errorf("with {%s}, want %q in the step %s:\n%s", metadata, says, id, got)
			}
		}
	}
}

func TestAliasesReachHelmAsOneArgument(t *testing.T) {
	c := beforeInstallation(t)
	c.MeshConfigs[0].Text = "trustDomainAliases: [old.test]"
	c.objects = manifest("v1 ConfigMap", "istio-system/istio", ofRelease("mesh", "istiod"), "")
	plan, _ := c.plan(t, "")
	_, command, _ := strings.Cut(stepText(plan.Steps, "alias"), "\n")
	out, err := exec.Command("sh", "-c", `CLUSTER=a FEDERATION=b.c ISTIOD_CHART=d; helm() { shift 8; printf '%s|' "$@"; }; `+command).Output()
	if want := `meshConfig.trustDomainAliases=["old.test","a.b.c"]|--version|1.29.6|d|`; err != nil || string(out) != want {
		t.Errorf("got %s, want %s: %v", out, want, err)
	}
}

func TestMigrateSignsOfflineWithCACerts(t *testing.T) {
	for objects, want := range map[string]string{
		"": "trust root certify", manifest("v1 Secret", "shop/cacerts", "", ""): "trust root certify",
		manifest("v1 Secret", "istio-system/cacerts", "", ""): "openssl x509", injectorValues("{global: {caAddress: 'a:443'}}"): "openssl x509",
	} {
		c := beforeInstallation(t)
		c.objects = objects
		if plan, _ := c.plan(t, ""); !strings.Contains(stepText(plan.Steps, "certify"), want) {
			t.Errorf("with %s, want %q: %s", objects, want, stepText(plan.Steps, "certify"))
		}
	}
}

func TestTextOfTheClusterStaysText(t *testing.T) {
	c := prepared(t)
	c.objects = pod("shop/c", `ownerReferences: [{controller: true, kind: "--cache-dir=", name: theirs}]`, istioSidecar) +
		pod("shop/d", `ownerReferences: [{controller: true, kind: Worker, name: "a\n    echo theirs"}]`, istioSidecar) +
		pod("shop/e", `ownerReferences: [{controller: true, kind: Rollout, name: canary}]`, istioSidecar) +
		istioObject("security", "AuthorizationPolicy", "bank", "a", `{"a\n    echo theirs": 1}`)
	plan, _ := c.plan(t, "")
	if got := stepText(plan.Steps, "replace"); strings.Contains(got, "theirs") || !strings.Contains(got, "rollout/canary") {
		t.Errorf("the owners of pods: %s", got)
	}
	for _, format := range [][]string{nil, {"-o", "yaml"}} {
		if out, errs, _ := c.runWithStderr(t, "", append([]string{"migrate"}, format...)...); strings.Contains(out+errs, "\n    echo theirs") {
			t.Errorf("a team's text starts a line:\n%s%s", out, errs)
		}
	}
}
