package resource_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestTeamsObjectsAreNotIstiosGateway(t *testing.T) {
	proxy := func(name, labels string) string {
		return controlled("Deployment", name, labels, "", "{name: istio-proxy, image: auto}", istioRouter)
	}
	for named, objects := range map[string]string{
		"Gateway lab/crossing": strings.Replace(crossing(), "istio-system", "lab", 1),
		"Deployment lab/copy": proxy("lab/copy", "istio: eastwest") +
			manifest("v1 Service", "lab/copy", "", "spec: {selector: {istio: eastwest}, externalIPs: [192.0.2.9], ports: [{port: 15443}]}"),
	} {
		all := twoPrimaries(t)
		all["east"].objects += objects
		plan, text := all.plan(t)
		if len(plan.Steps) > 0 || strings.Contains(text, "192.0.2.9") || !strings.Contains(fmt.Sprint(plan.Clusters[0].Blockers), named) {
			t.Errorf("want only a blocker for %s: %s", named, text)
		}
	}
	all := twoPrimaries(t)
	all["east"].replace(`"istio-system", name: eastwest`, `"crossing", name: eastwest`)
	all["east"].Named = []string{"istio-system", "crossing"}
	plan, text := all.plan(t)
	if !strings.Contains(stepText(plan.Steps, "unlink"), "-n crossing delete --cascade=foreground deployment/eastwest") {
		t.Errorf("a gateway in a namespace that the user named: %s", text)
	}
}

func TestMigrateExposesNoMoreThanIstio(t *testing.T) {
	all := twoPrimaries(t)
	all["east"].replace("name: eastwest, }, spec: {type: LoadBalancer,", `name: eastwest, annotations: {
		networking.gke.io/load-balancer-type: Internal, metallb.io/address-pool: inner, metallb.io/loadBalancerIPs: "10.0.0.1,10.0.0.2",
		external-dns.alpha.kubernetes.io/hostname: a.test, a.test/vip: 10.0.0.1, meta.helm.sh/release-name: a}},
		spec: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8], loadBalancerClass: inner, loadBalancerIP: 10.0.0.1,`)
	plan, _ := all.plan(t)
	const want = `{"annotations":{"metallb.io/address-pool":"inner","networking.gke.io/load-balancer-type":"Internal"},` +
		`"loadBalancerClass":"inner","loadBalancerSourceRanges":["10.0.0.0/8"],"type":"LoadBalancer"}`
	if got, _ := json.Marshal(plan.Clusters[0].HelmValues["gateway"]); string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	const omitted = "a.test/vip, external-dns.alpha.kubernetes.io/hostname, metallb.io/loadBalancerIPs, loadBalancerIP"
	if got := fmt.Sprint(plan.Clusters[0].Warnings); !strings.Contains(got, omitted) {
		t.Errorf("want a warning of %s: %s", omitted, got)
	}
}

func TestMigrateFindsRemoteSecretsByAnnotation(t *testing.T) {
	for cluster, moves := range map[string]bool{"west": true, "north": false} {
		all := twoPrimaries(t)
		all["east"].replace("istio-remote-secret-west,", "istio-remote-secret-7f3a, annotations: {networking.istio.io/cluster: "+cluster+"},")
		if plan, text := all.plan(t); (stepText(plan.Steps, "move") != "") != moves {
			t.Errorf("a Secret for %s: want moves %t: %s", cluster, moves, text)
		}
	}
}

func TestMigrateOnAFlatNetwork(t *testing.T) {
	rule := func(metadata, spec string) func(*istioCluster) {
		return func(c *istioCluster) {
			c.objects += manifest("networking.istio.io/v1 DestinationRule", "shop/a", metadata, "spec: {host: web, "+spec+"}")
		}
	}
	for _, network := range []string{"topology.istio.io/network: flat", ""} {
		for says, change := range map[string]func(*istioCluster){
			"":                      func(*istioCluster) {},
			"DestinationRule shop/": rule("annotations: {isthmus.dev/boundary: cluster/west}", ""),
			"choice of clusters":    rule("", "subsets: [{name: a, labels: {topology.istio.io/cluster: west}}]"),
			"serviceSettings, which": func(c *istioCluster) {
				c.MeshConfigs[0].Text = "serviceSettings: [{settings: {clusterLocal: true}, hosts: [web.shop.svc.cluster.local]}]"
			},
		} {
			all := twoPrimaries(t)
			for name, c := range all {
				c.replace("topology.istio.io/network: net-"+name, network)
			}
			change(all["west"])
			if plan, text := all.plan(t); (stepText(plan.Steps, "move") != "") != (says == "") || !strings.Contains(text, says) {
				t.Errorf("network {%s}: want moves only without %q: %s", network, says, text)
			}
		}
	}
}

func TestFlatNetworkGivesNoClusterNewEndpoints(t *testing.T) {
	all := twoPrimaries(t)
	north := *all["west"]
	north.replace("value: west", "value: north")
	all["north"] = &north
	all["east"].objects += remoteSecret("north")
	for _, c := range all {
		c.objects = strings.NewReplacer("net-east", "flat", "net-west", "flat").Replace(c.objects)
	}
	if out, _ := all.run(t, "--contexts", "east,west,north"); !strings.Contains(out, "the lack of a remote Secret") {
		t.Errorf("west would reach north through east's gateway:\n%s", out)
	}
}

func TestPlanOfTwoSmallClustersIsShort(t *testing.T) {
	for name, all := range map[string]primaries{"at the start": twoPrimaries(t), "prepared": preparedPrimaries(t)} {
		if out, _ := all.run(t, "--contexts", "east,west"); strings.Count(out, "\n") > 60 || strings.Contains(out, "CERTIFICATE") {
			t.Errorf("%s: %d lines:\n%s", name, strings.Count(out, "\n"), out)
		}
	}
}
