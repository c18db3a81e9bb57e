package resource_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/kubelist"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/golden"
	"isthmus.dev/isthmus/trust/crosscert"
)

const (
	app          = "{name: app, image: app}"
	istioSidecar = app + ", {name: istio-proxy, image: proxyv2, args: [proxy, sidecar]}"
	istioRouter  = "{name: istio-proxy, image: proxyv2, args: [proxy, router]}"
)

// manifest writes an object. kind is "APIVERSION KIND", and name is NAMESPACE/NAME.
func manifest(kind, name, metadata, rest string) string {
	version, kind, _ := strings.Cut(kind, " ")
	namespace, name, _ := strings.Cut(name, "/")
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: %q, name: %s, %s}, %s}\n",
		version, kind, namespace, name, metadata, rest)
}

func pod(name, metadata, containers string) string {
	return manifest("v1 Pod", name, metadata, "spec: {containers: ["+containers+"]}, status: {podIP: 10.1.0.1}")
}

// controlled writes a controller with the containers of its template, and a pod with those that run.
func controlled(kind, name, labels, annotations, written, running string) string {
	_, owner, _ := strings.Cut(name, "/")
	metadata := "labels: {pod-template-hash: h, " + labels + "}, annotations: {" + annotations + "}"
	out := manifest("apps/v1 "+kind, name, "", "spec: {template: {metadata: {"+metadata+"}, spec: {containers: ["+written+"]}}}")
	if kind == "Deployment" {
		kind, owner = "ReplicaSet", owner+"-h"
	}
	return out + pod(name+"-0", metadata+", ownerReferences: [{controller: true, kind: "+kind+", name: "+owner+"}]", running)
}

func (c *istioCluster) migration(context.Context, command.Kubernetes, []string, mesh.ClusterDomain) (migrate.Input, error) {
	text := []byte(c.objects)
	for _, p := range c.pods {
		labels, containers := "app: "+p.Name, app+", {name: isthmus-proxy}"
		switch p.Role {
		case istio.IstioSidecar:
			containers = istioSidecar
		case istio.IstioIngress, istio.IstioEgress:
			containers = istioRouter
		case istio.Isthmus:
			labels += ", security.istio.io/tlsMode: istio"
		}
		text = append(text, pod(p.Namespace+"/"+p.Name, "labels: {"+labels+"}", containers)...)
	}
	inventory := istio.Inventory{Denied: c.denied}
	text, err := json.Marshal(config.Documents([]config.File{{Data: text}}))
	if err == nil {
		err = json.Unmarshal(text, &inventory.Objects)
	}
	in := kubelist.MigrationOf(inventory)
	in.Istio, in.Trust, in.Injectors, in.Handshake, in.SecretsErr = c.Configuration, c.trust, c.injectors, c.handshake, c.secretsErr
	return in, err
}

func (c *istioCluster) certify(t *testing.T) {
	roots, err := crosscert.Read([]byte(c.Root.Text))
	if err != nil {
		t.Fatal(err)
	}
	top := &adminpb.TrustCertificate{NotAfterUnix: roots[0].NotAfter.Unix()}
	c.trust = &adminpb.TrustStatusResponse{Roots: []*adminpb.TrustRoot{{State: "active", Chain: []*adminpb.TrustCertificate{top, top}}}}
}

// verdict is what a plan must say about some objects: the namespaces that it blocks, and a part of its findings.
// If that is empty, there must be no finding.
type verdict struct{ objects, blocked, says string }

func expectVerdicts(t *testing.T, verdicts map[string]verdict) {
	t.Helper()
	for name, want := range verdicts {
		c := beforeInstallation(t)
		c.objects = want.objects
		plan, _ := c.plan(t, "")
		findings, blocked := slices.Concat(plan.Warnings, plan.Blockers), []string{}
		for _, n := range plan.Namespaces {
			if findings = append(findings, n.Blockers...); n.State == migrate.Blocked {
				blocked = append(blocked, n.Name)
			}
		}
		text := fmt.Sprintf("%#v", findings)
		if strings.Join(blocked, " ") != want.blocked || !strings.Contains(text, want.says) || want.says == "" && len(findings) > 0 {
			t.Errorf("%s: blocked %v, want %q and %q: %v", name, blocked, want.blocked, want.says, findings)
		}
		for _, step := range plan.Steps {
			if slices.Contains(blocked, step.Namespace) || len(blocked) > 0 && step.ID == "remove-istio" {
				t.Errorf("%s: a step passes a blocker: %v", name, step)
			}
		}
	}
}

func TestMigrateRunsTheInjector(t *testing.T) {
	const reserved = "{name: fetch, securityContext: {runAsUser: 1337}}"
	annotated := func(annotation string) string { return pod("shop/c", "annotations: {"+annotation+"}", istioSidecar) }
	expectVerdicts(t, map[string]verdict{
		"opted out":      {pod("shop/c", `labels: {sidecar.istio.io/inject: "false"}`, app), "", ""},
		"never meshed":   {pod("plain/c", "", reserved), "", ""},
		"first sidecar":  {pod("shop/c", "", app), "", "no sidecar now"},
		"rejected":       {pod("shop/c", "", reserved+", "+istioSidecar), "shop", "1337"},
		"without effect": {annotated("sidecar.istio.io/statsInclusionPrefixes: a"), "", "statsInclusionPrefixes"},
		"TPROXY":         {annotated("sidecar.istio.io/interceptionMode: TPROXY"), "shop", "interceptionMode"},
		"kube-inject":    {controlled("Deployment", "shop/c", "", "", istioSidecar, istioSidecar), "shop", "kube-inject"},
		"a CronJob between runs": {manifest("batch/v1 CronJob", "shop/c", "",
			"spec: {jobTemplate: {spec: {template: {spec: {containers: ["+reserved+"]}}}}}"), "shop", "CronJob shop/c"},
		"Pod Security": {manifest("v1 Namespace", "/shop", "labels: {pod-security.kubernetes.io/enforce: baseline}", ""), "shop", "cni.enabled"},
	})
}

func TestMigrateJudgesGatewaysAsOurs(t *testing.T) {
	front := func(namespace string) string { return pod(namespace+"/front", "labels: {app: front}", istioRouter) }
	site := istioObject("networking", "Gateway", "shop", "site",
		"{selector: {app: front}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [a.test]}]}")
	class := func(spec, status string) string {
		return manifest("gateway.networking.k8s.io/v1 Gateway", "shop/api", "",
			"spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}], "+spec+"}, status: {"+status+"}")
	}
	const sized = "infrastructure: {parametersRef: {group: '', kind: ConfigMap, name: sizes}}"
	invalid := func(spec string) string {
		return front("istio-ingress") + site + istioObject("networking", "VirtualService", "shop", "a", "{hosts: [a.test], htp: [], "+spec+"}")
	}
	mutual := istioObject("networking", "Gateway", "istio-egress", "out",
		"{selector: {app: front}, servers: [{port: {number: 443, name: tls, protocol: HTTPS}, hosts: [a.test], tls: {mode: ISTIO_MUTUAL}}]}")
	expectVerdicts(t, map[string]verdict{
		"ISTIO_MUTUAL":             {mutual + front("istio-egress"), "bank istio-egress shop", "only the sidecars of its gateway's mesh"},
		"ISTIO_MUTUAL, no pods":    {mutual, "", "has no effect"},
		"own namespace":            {site + front("shop") + front("bank"), "", ""},
		"usual namespace":          {site + front("istio-ingress"), "", ""},
		"unlisted namespace":       {site + front("door"), "door", "gatewayNamespaces"},
		"unserved in Istio too":    {site, "", "has no effect"},
		"class istio":              {class("", ""), "", ""},
		"parametersRef":            {class(sized, ""), "shop", "no listener is served"},
		"rejected by Istio too":    {class(sized, "conditions: [{type: Accepted, status: 'False'}]"), "", "no listener is served"},
		"a shared gateway's route": {invalid("gateways: [site]"), "istio-ingress shop", "htp"},
		"a route of all clients":   {invalid(""), "bank shop", "htp"},
		"a private route":          {invalid("exportTo: [.]"), "shop", "htp"},
		"Ingress": {manifest("networking.k8s.io/v1 Ingress", "shop/a", "", "spec: {ingressClassName: istio}"),
			"shop", "Ingress"},
	})
	c := beforeInstallation(t)
	c.objects = site + front("door")
	if plan, _ := c.plan(t, ""); strings.Contains(fmt.Sprint(plan.MeshSettings), "door") {
		t.Errorf("a pod's labels made its namespace a shared one: %v", plan.MeshSettings)
	}
	c.Settings = []byte(`{"spec": {"gatewayNamespaces": ["door"]}}`)
	if plan, states := c.plan(t, ""); plan.BlockerCount()+len(plan.Warnings) > 0 {
		t.Errorf("with the namespace listed: %s %v", states, plan.Warnings)
	}
}

func TestMigrateChecksWhatSurroundsTheMesh(t *testing.T) {
	policy := func(name, selector, rule string) string {
		return manifest("networking.k8s.io/v1 NetworkPolicy", "shop/"+name, "",
			"spec: {podSelector: {"+selector+"}, policyTypes: [Egress], egress: ["+rule+"]}")
	}
	to := func(namespace, port string) string {
		return "{ports: [{" + port + "}], to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + namespace + "}}}]}"
	}
	locked := policy("locked", "", to("istio-system", "port: 15012")) + pod("istio-system/istiod", "labels: {app: istiod}", app)
	headless := func(port string) string {
		return manifest("v1 Service", "shop/a", "", "spec: {clusterIP: None, selector: {app: a}, ports: [{name: "+port+", port: 80}]}") +
			istioObject("security", "AuthorizationPolicy", "shop", "a", "{rules: [{to: [{operation: {paths: [/a]}}]}]}")
	}
	monitor := func(port string) string {
		return manifest("monitoring.coreos.com/v1 PodMonitor", "shop/m", "", "spec: {podMetricsEndpoints: [{port: "+port+"}]}")
	}
	expectVerdicts(t, map[string]verdict{
		"only istiod":     {locked, "shop", "shop/locked"},
		"policies add up": {locked + policy("more", "", to("isthmus-system", "port: 15000, endPort: 16000")), "", ""},
		"another port":    {locked + policy("more", "", to("isthmus-system", "port: 443")), "shop", "shop/locked"},
		"one pod is left": {locked + policy("more", "matchExpressions: [{key: app, operator: NotIn, values: [b]}]", "{}"), "shop", "of pod/b c"},
		"the pod network": {locked + policy("more", "", "{to: [{ipBlock: {cidr: 10.0.0.0/8}}]}"), "", ""},
		"the internet":    {locked + policy("more", "", "{to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8]}}]}"), "shop", "shop/locked"},
		"undeclared port": {headless("api"), "bank shop", "declares no protocol"},
		"a TCP port":      {headless("tcp"), "", ""},
		"declared port":   {headless("http"), "", ""},
		"Istio's metrics": {monitor("http-envoy-prom"), "", "PodMonitor shop/m"},
		"other metrics":   {monitor("web"), "", ""},
		"Linkerd":         {manifest("policy.linkerd.io/v1beta3 Server", "shop/a", "", ""), "shop", "Linkerd"},
		"a stale route": {strings.Replace(headless("http"), "None", "10.96.0.9", 1) +
			istioObject("networking", "VirtualService", "shop", "a", "{hosts: [a], http: [{route: [{destination: {host: gone}}]}]}"), "", "gone"},
	})
}

func ofRelease(release, chart string) string {
	return "labels: {app: " + strings.TrimSuffix(chart, "-wrapper") + ", helm.sh/chart: " + chart + "-1.29.6}, " +
		"annotations: {meta.helm.sh/release-namespace: istio-system, meta.helm.sh/release-name: " + release + "}"
}

func validator(metadata string) string {
	return manifest("admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration", "/istiod-default-validator", metadata,
		"webhooks: [{name: validation.istio.io, clientConfig: {service: {namespace: istio-system}}}]")
}

func TestMigratePrintsEveryCommand(t *testing.T) {
	const optIn, optOut = `sidecar.istio.io/inject: "true"`, `sidecar.istio.io/inject: "false"`
	c := beforeInstallation(t)
	c.MeshConfigs[0].Text = `accessLogFormat: "it's $(late)"`
	c.pods, c.objects = nil, manifest("v1 Namespace", "/shop", "labels: {istio.io/rev: stable}", "")+
		injectorValues(`{global: {proxy: {excludeOutboundPorts: "1,2", includeIPRanges: "*"}}}`)+
		manifest("v1 Namespace", "/empty", "labels: {istio-injection: enabled}", "")+
		controlled("Deployment", "shop/web", "", "", app, istioSidecar)+controlled("StatefulSet", "shop/db", "", "", app, istioSidecar)+
		controlled("Deployment", "shop/plain", optOut, "", app, app)+pod("shop/bare", "", istioSidecar)+
		controlled("DaemonSet", "bank/agent", optIn, "", app, istioSidecar)+controlled("Deployment", "bank/plain", "", "", app, app)+
		controlled("Deployment", "door/helm", optIn, "inject.istio.io/templates: gateway", "{name: istio-proxy, image: auto}", istioRouter)+
		strings.Replace(controlled("Deployment", "door/chart", optIn+", istio.io/rev: blue", "inject.istio.io/templates: gateway",
			"{name: istio-proxy, image: auto}", istioRouter), "name: chart, ", "name: chart, "+ofRelease("front", "gateway"), 1)+
		controlled("Deployment", "door/istioctl", optOut, "", istioRouter, istioRouter)+
		controlled("Deployment", "door/api-istio", "gateway.istio.io/managed: a, "+mesh.LabelGatewayName+": api", "", istioRouter, istioRouter)+
		manifest("gateway.networking.k8s.io/v1 Gateway", "door/api", "",
			"spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}")+
		manifest("apps/v1 Deployment", "istio-system/istiod", ofRelease("istiod", "istiod"), "")+validator(ofRelease("base", "base"))
	plan, _ := c.plan(t, "")
	var text strings.Builder
	for _, s := range plan.Steps {
		fmt.Fprintf(&text, "# %s in %s: %s\n%s\n", s.ID, s.Context, s.Purpose, strings.Join(s.Commands, "\n"))
		for _, command := range s.Undo {
			fmt.Fprintln(&text, "undo:", command)
		}
	}
	if !slices.Equal(plan.Skipped, []string{"Deployment shop/plain"}) {
		t.Errorf("the workloads that stay without a sidecar: %v", plan.Skipped)
	}
	golden.Compare(t, "testdata/steps.txt", []byte(text.String()))

	out, err := exec.Command("sh", "-c", `CLUSTER=a FEDERATION=b.c; kubectl() { printf %s "$9"; }; `+plan.Steps[3].Commands[0]).Output()
	if want := `{"data":{"mesh":"accessLogFormat: it's $(late)\ntrustDomainAliases:\n- a.b.c\n"}}`; err != nil || string(out) != want {
		t.Errorf("a shell passes the patch %s, want %s: %v", out, want, err)
	}
}

func TestMigrateRepairsWhatIstioLeftBehind(t *testing.T) {
	c := &istioCluster{injectors: migrate.Injectors{
		Webhooks:   []migrate.Webhook{{Mesh: migrate.Istio, Object: "validator", Dead: true}},
		Namespaces: map[string]migrate.Labels{"shop": {"istio-injection": "enabled"}},
		Pods:       []migrate.InjectedPod{{Namespace: "shop", Name: "a"}},
	}}
	c.install()
	c.objects = validator("") + manifest("apps/v1 Deployment", "isthmus-system/isthmus-controlplane", "",
		`spec: {template: {spec: {containers: [{args: ['--injection={"ignoreIstioLabels":true}']}]}}}`)
	out, code := c.run(t, "", "migrate", "-o", "json")
	for _, want := range []string{"upgrade --set injection.istioLabel=true", "delete validatingwebhookconfiguration/istiod-default"} {
		if code != exitFindings || !strings.Contains(out, want) {
			t.Errorf("exit %d, want %q:\n%s", code, want, out)
		}
	}
}

func TestMigrateCountsPodsInFiles(t *testing.T) {
	plan, states := (*istioCluster)(nil).plan(t, pod("door/front", "labels: {app: front}", istioRouter)+
		pod("shop/a", "labels: {app: a}", "{name: a, ports: [{name: db, containerPort: 90}]}")+
		manifest("v1 Service", "shop/a", "", "spec: {selector: {app: a}, ports: [{name: http, port: 80, targetPort: db}]}")+
		istioObject("networking", "Gateway", "shop", "site",
			"{selector: {app: front}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [a.test]}]}"))
	if states != "door=blocked shop=ready" {
		t.Errorf("%s: %v", states, plan.Warnings)
	}
}

func injectorValues(values string) string {
	return manifest("v1 ConfigMap", "istio-system/istio-sidecar-injector", "", fmt.Sprintf("data: {values: %q}", values))
}
