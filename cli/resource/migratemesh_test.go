package resource_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/cli/resource"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/golden"
)

func remoteSecret(cluster string) string {
	return manifest("v1 Secret", "istio-system/istio-remote-secret-"+cluster, `labels: {istio/multiCluster: "true"}`, "")
}

func crossing() string {
	return istioObject("networking", "Gateway", "istio-system", "crossing", `{selector: {istio: eastwest},
		servers: [{hosts: ["*.local"], port: {number: 15443, name: tls, protocol: TLS}, tls: {mode: AUTO_PASSTHROUGH}}]}`)
}

func eastWestGateway() string {
	return controlled("Deployment", "istio-system/eastwest", "istio: eastwest", "", "{name: istio-proxy, image: auto}", istioRouter)
}

func TestMigrateNoticesOtherClusters(t *testing.T) {
	expectVerdicts(t, map[string]verdict{
		"remote Secret":          {remoteSecret("west"), "bank shop", "--contexts"},
		"its own Secret":         {remoteSecret("Kubernetes"), "", ""},
		"east-west gateway":      {crossing() + eastWestGateway(), "bank shop", "--contexts"},
		"a Gateway without pods": {crossing(), "", ""},
		"remote istiod": {manifest("v1 Namespace", "/istio-system", "annotations: {topology.istio.io/controlPlaneClusters: a}", ""),
			"bank shop", "primary cluster"},
	})
}

func serviceOf(name, app, metadata, spec string) string {
	return manifest("v1 Service", name, metadata, "spec: {selector: {app: "+app+"}, ports: [{name: http, port: 80}], "+spec+"}")
}

// primaries are the clusters of a kubeconfig, by context.
type primaries map[string]*istioCluster

func twoPrimaries(t *testing.T) primaries {
	all, root := primaries{}, istioRoot(t, time.Hour)
	for name, other := range map[string]string{"east": "west", "west": "east"} {
		c := &istioCluster{objects: remoteSecret(other) + crossing() + eastWestGateway() +
			manifest("v1 Namespace", "/istio-system", "labels: {topology.istio.io/network: net-"+name+"}", "") +
			manifest("v1 Namespace", "/shop", "labels: {istio-injection: enabled}", "") +
			pod("istio-system/istiod", "labels: {app: istiod}", "{name: discovery, env: [{name: CLUSTER_ID, value: "+name+"}]}") +
			manifest("v1 Service", "istio-system/eastwest", "",
				"spec: {type: LoadBalancer, selector: {istio: eastwest}, ports: [{port: 15021}, {port: 15443}]}, "+
					"status: {loadBalancer: {ingress: [{hostname: "+name+".test}]}}") +
			controlled("Deployment", "shop/web", "app: web", "", app, istioSidecar) + serviceOf("shop/web", "web", "", "")}
		c.MeshConfigs, c.Root, all[name] = []istio.Source{revision("istio", "")}, root, c
	}
	return all
}

func (all primaries) run(t *testing.T, args ...string) (out string, code int) {
	var text strings.Builder
	streams := command.Config{In: strings.NewReader(""), Out: &text, Err: &text, Env: func(string) string { return "" },
		DefaultSocket: "/none"}
	streams.Tunnel = func(command.Kubernetes) (command.Tunnel, error) {
		return command.Tunnel{}, errors.New("no control plane")
	}
	read := func(ctx context.Context, at command.Kubernetes, _ []string, _ mesh.ClusterDomain) (migrate.Input, error) {
		if all[at.Context] == nil {
			return migrate.Input{}, errors.New("connection refused")
		}
		in, err := all[at.Context].migration(ctx, at, nil, "")
		in.Granted = []string{"shop"}
		return in, err
	}
	code = command.Run(t.Context(), streams, clitest.Root(func(g *command.Globals) []*cobra.Command {
		return resource.Commands(g, resource.Config{Migration: read})
	}), append([]string{"migrate"}, args...))
	return text.String(), code
}

func (all primaries) plan(t *testing.T) (plan migrate.GroupPlan, text string) {
	t.Helper()
	text, _ = all.run(t, "--contexts", "east,west", "-o", "json")
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&plan); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return plan, text
}

func (c *istioCluster) replace(old, with string) {
	c.objects = strings.ReplaceAll(c.objects, old, with)
}

func preparedPrimaries(t *testing.T) primaries {
	all := twoPrimaries(t)
	plan, _ := all.plan(t)
	for _, planned := range plan.Clusters {
		c := all[planned.Context]
		c.certify(t)
		c.handshake = &health.Check{Status: health.OK}
		c.Installed, c.TrustDomain, c.trust.Authority = true, planned.Name+".mesh.test", "east"
		c.MeshConfigs[0].Text = "trustDomainAliases: [east.mesh.test, west.mesh.test]"
		c.Settings, _ = json.Marshal(planned.MeshSettings)
		c.replace("name: shop, ", `name: shop, annotations: {isthmus.dev/export: "true", isthmus.dev/export-to: "east,west",
			isthmus.dev/require-sidecar: "true", isthmus.dev/global: "true"}, `)
		c.objects += manifest("multicluster.x-k8s.io/v1beta1 ServiceExport", "shop/web", "",
			"status: {conditions: [{type: Ready, status: 'True'}]}")
	}
	return all
}

func TestMigratePrintsTheCommandsOfAllClusters(t *testing.T) {
	all := twoPrimaries(t)
	all["east"].MeshConfigs[0].Text = `serviceSettings: [{settings: {clusterLocal: true}, hosts: ["*.shop.svc.cluster.local"]},
  {settings: {clusterLocal: false}, hosts: [web.shop.svc.cluster.local]}]`
	all["west"].objects += serviceOf("shop/local", "web", "", "") + manifest("v1 Namespace", "/bank", "", "") +
		controlled("Deployment", "bank/db", `app: db, sidecar.istio.io/inject: "true"`, "", app, istioSidecar) +
		serviceOf("bank/db", "db", "", "") + serviceOf("bank/headless", "db", "", "clusterIP: None") + serviceOf("bank/later", "none", "", "") +
		serviceOf("bank/hidden", "db", "annotations: {networking.istio.io/exportTo: .}", "") +
		serviceOf("bank/narrow", "db", "annotations: {networking.istio.io/exportTo: '.,istio-system'}", "") +
		manifest("v1 Service", "bank/udp", "", "spec: {selector: {app: db}, ports: [{port: 53, protocol: UDP}]}") +
		pod("bank/plain", "labels: {app: plain}", app) + serviceOf("bank/plain", "plain", "", "")
	plan, _ := all.plan(t)
	var text strings.Builder
	for _, s := range plan.Services {
		fmt.Fprintln(&text, "# shared:", *s)
	}
	for _, s := range plan.Steps {
		fmt.Fprintf(&text, "# %s in %s\n%s\n", s.ID, s.Context, strings.Join(s.Commands, "\n"))
	}
	golden.Compare(t, "testdata/groupsteps.txt", []byte(text.String()))
}

func TestMigrateBlocksAllClustersForOne(t *testing.T) {
	if plan, text := preparedPrimaries(t).plan(t); !strings.HasPrefix(plan.Next, "Move") || strings.Contains(text, `"blocked"`) {
		t.Fatalf("prepared clusters are not ready: %s", text)
	}
	replace := func(old, with string) func(*istioCluster) { return func(c *istioCluster) { c.replace(old, with) } }
	add := func(object string) func(*istioCluster) { return func(c *istioCluster) { c.objects += object } }
	for says, change := range map[string]func(*istioCluster){
		"lacks the cluster of this":   add(remoteSecret("west-2")),
		"both Istio's cluster east":   replace("value: west", "value: east"),
		"make it a primary":           replace("app: istiod", "app: other"),
		"pods of another network":     replace("h, app: web", "h, app: web, topology.istio.io/network: old"),
		"made no handshake":           func(c *istioCluster) { c.handshake = nil },
		"lacks the label topology":    replace("topology.istio.io/network", "a"),
		"no east-west gateway":        replace(crossing(), ""),
		"no external address":         replace("{hostname: west.test}", ""),
		"current addresses":           replace("west.test", "new.test"),
		"move with its namespace":     replace("net-west", "net-west, istio-injection: enabled"),
		"other servers":               replace("servers: [", "servers: [{hosts: [a.test], port: {number: 80, name: http, protocol: HTTP}}, "),
		"ENABLE_MCS":                  replace("env: [", "env: [{name: ENABLE_MCS_AUTO_EXPORT, value: 'true'}, "),
		"export-to keeps":             replace(`"east,west"`, "west"),
		"global keeps":                replace(`global: "true"`, `global: "false"`),
		"lack their exports":          replace("'True'", "'False'"),
		"cluster grant west bank":     add(pod("bank/a", "", istioSidecar)),
		"other clusters cannot reach": add(pod("bank/a", "annotations: {ambient.istio.io/redirection: enabled}", app)),
		"also allow ingress": add(manifest("networking.k8s.io/v1 NetworkPolicy", "shop/a", "",
			"spec: {ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: istio-system}}}]}]}")),
		"different root":          func(c *istioCluster) { c.Root = istioRoot(t, time.Hour) },
		"different trust domains": func(c *istioCluster) { c.MeshConfigs[0].Text += "\ntrustDomain: other.test" },
		"different federations":   func(c *istioCluster) { c.TrustDomain = "west.other.test" },
		"does not respond":        func(c *istioCluster) { c.trust = nil },
		"reject identities":       func(c *istioCluster) { c.MeshConfigs[0].Text = "trustDomainAliases: [west.mesh.test]" },
		"keeps its certificate":   func(c *istioCluster) { c.trust.Roots[0].Chain = []*adminpb.TrustCertificate{{Subject: "O=Company"}} },
		"no remote Secret connects": func(c *istioCluster) {
			c.replace(remoteSecret("east"), "")
			c.replace("value: west", "value: staging")
		},
	} {
		all := preparedPrimaries(t)
		change(all["west"])
		plan, text := all.plan(t)
		if !strings.Contains(text, says) || strings.Contains(text, `"ready"`) || strings.HasPrefix(plan.Next, "Move") ||
			strings.Contains(text, "root import") {
			t.Errorf("want only blocked namespaces, and %q: %v %v %s", says, plan.Clusters[0].Blockers, plan.Clusters[1].Blockers, plan.Next)
		}
	}
}

func TestMigrateRejectsBadContexts(t *testing.T) {
	all := preparedPrimaries(t)
	all["again"] = all["east"]
	for args, says := range map[string]string{
		"--context east": "--contexts", "--contexts east": "2 to 32", "--contexts=": "2 to 32", "--contexts east,,west": "2 to 32",
		"--contexts east,west,east": "twice", "--contexts east,west,again": "once", "--contexts east,west,north": `context "north"`,
		"--contexts east,west -o yaml": "one cluster", "--contexts east,west --context again": "lacks",
		"--contexts east,west,again --context west -o yaml": "cannot derive", "--contexts east,west -": "files",
	} {
		if out, code := all.run(t, strings.Fields(args)...); code == 0 || !strings.Contains(out, says) || strings.Contains(out, " ready ") {
			t.Errorf("%s: exit %d, want %q:\n%s", args, code, says, out)
		}
	}
}

func TestMigrateRemovesIstioOnlyWhenNoClusterNeedsIt(t *testing.T) {
	all := preparedPrimaries(t)
	expect := func(next string, trusts bool) {
		t.Helper()
		plan, text := all.plan(t)
		if len(plan.Steps) == 0 || plan.Steps[0].ID+" "+plan.Steps[0].Context != next ||
			strings.Contains(fmt.Sprint(plan.Clusters[0].MeshSettings), "trustIstio") != trusts {
			t.Fatalf("want the step %s, and trustIstio %t: %s", next, trusts, text)
		}
	}
	move := func(c *istioCluster) {
		c.replace("istio-injection: enabled", "istio.io/rev: isthmus")
		c.replace("h, app: web", "h, app: web, security.istio.io/tlsMode: istio")
		c.replace(istioSidecar, app+", {name: isthmus-proxy}")
	}
	east, west := all["east"], all["west"]
	move(east)
	expect("move west", true)
	move(west)
	expect("unlink east", true)
	east.objects = ""
	expect("unlink west", true)
	west.objects, east.MeshConfigs = "", nil
	expect("remove-istio west", true)
	if out, _ := east.run(t, "", "migrate", "-o", "yaml"); !strings.Contains(out, "trustIstio") {
		t.Errorf("the plan of one cluster ends the trust in Istio:\n%s", out)
	}
	west.MeshConfigs = nil
	expect("distrust east", false)
}

func TestMigrateExportsOnlyToClustersThatWatch(t *testing.T) {
	all := twoPrimaries(t)
	all["west"].replace(remoteSecret("east"), "")
	all["east"].replace("istio-remote-secret-west", "west-kubeconfig")
	const export = " annotate namespace shop isthmus.dev/export=true"
	if _, text := all.plan(t); !strings.Contains(text, "west"+export) || strings.Contains(text, "east"+export) {
		t.Errorf("only east watches west: %s", text)
	}
}

func TestMigrateWithoutPermissionForSecrets(t *testing.T) {
	c := beforeInstallation(t)
	c.secretsErr = errors.New("forbidden")
	if plan, states := c.plan(t, ""); states != "bank=ready shop=ready" || !strings.Contains(fmt.Sprint(plan.Unchecked), "forbidden") {
		t.Errorf("an unnamed cluster: %s %v", states, plan.Unchecked)
	}
	c.objects = pod("istio-system/istiod", "labels: {app: istiod}", "{name: discovery, env: [{name: CLUSTER_ID, value: east}]}")
	if _, states := c.plan(t, ""); states != "bank=blocked shop=blocked" {
		t.Errorf("a named cluster: %s", states)
	}
}
