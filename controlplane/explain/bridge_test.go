package explain_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

func TestBridgeIsRankedAndBounded(t *testing.T) {
	root, err := os.ReadFile("../../config/testdata/istio-root.pem")
	if err != nil {
		t.Fatal(err)
	}
	istios := func(_ *mesh.Catalogue, e *mesh.ExportedService) {
		e.Slots[0].Edge, e.Slots[0].Labels[istiotrust.SlotLabel] = true, istiotrust.Mutual
	}
	const bridge = "istioGateways: {west: ['192.0.2.9:15443']}, "
	for _, c := range []struct{ reason, settings, east, want, gateway string }{
		{"an address", bridge, "pay", "west", "192.0.2.9:15443"},
		{"a DNS name", "istioGateways: {west: ['gateway.invalid:15443']}", "pay", "west", "gateway.invalid:15443"},
		{"no gateway", "", "pay", "none", ""},
		{"a local pod", bridge, "pay pod", "east", ""},
		{"a boundary", bridge + "boundary: [region/eu]", "pay", "none", ""},
		{"clusterLocal", bridge + "serviceSettings: [{settings: {clusterLocal: true}, hosts: ['*']}]", "pay", "none", ""},
	} {
		settings := meshSettings(fmt.Sprintf("{global: true, trustIstio: {cluster.local: [%q]}, %s}", root, c.settings))
		state := eastWith(t, changed(westExports("", "pay"), istios), eastHas(c.east), applied(t, settings))
		got, answer := servedBy(t, state, "caller-eu-a", "pay")
		if got != c.want {
			t.Errorf("%s: served by %s, want %s", c.reason, got, c.want)
		}
		if c.gateway == "" {
			continue
		}
		path := fmt.Sprint(step(t, answer, explain.Gateway), step(t, answer, explain.Peer))
		for _, want := range []string{c.gateway, " outbound_.8080_._.pay.shop.svc.cluster.local", "spiffe://cluster.local/ns/shop/sa/pay"} {
			if !strings.Contains(path, want) || strings.Contains(path, mesh.EdgeAccount) {
				t.Errorf("%s: got %s, want %s and no edge proxy", c.reason, path, want)
			}
		}
	}
}

func TestGlobalNamesReachOnlyMeshClusters(t *testing.T) {
	route := payRoutes("{" + paySplit + "}")
	for _, c := range []struct {
		reason, exportedRoute string
		objects               []mesh.Update
	}{
		{"its pods", "", nil}, {"its route", route, nil}, {"the backends of a local route", "", applied(t, route)},
	} {
		for clusters, want := range map[string]string{"east, west": "west", "east, north": "none"} {
			state := eastWith(t, westExports(c.exportedRoute, payServices...), eastHas("pay exported"), c.objects,
				applied(t, meshSettings("{global: true, meshClusters: ["+clusters+"]}")))
			if got, _ := servedBy(t, state, "caller-eu-a", "pay"); got != want {
				t.Errorf("%s, with %s: served by %s, want %s", c.reason, clusters, got, want)
			}
			if got, _ := servedBy(t, state, "caller-eu-a", payEverywhere); got != "west" {
				t.Errorf("%s, with %s: the clusterset name is served by %s, want west", c.reason, clusters, got)
			}
			if created := state.Snapshot().Global.At(name("pay-canary")) != nil; created != (want == "west") {
				t.Errorf("with %s: west's export creates a local name: %t", clusters, created)
			}
		}
	}
}

func TestLocalPrincipalsSufficeWithinMeshClusters(t *testing.T) {
	const policy = `---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: pay, namespace: shop},
  spec: {selector: {matchLabels: {app: pay}}, rules: [{from: [{source: {namespaces: [shop]}}]}]}}`
	export := []mesh.Update{mesh.SetObject{Name: object("ServiceExport", "pay"), Value: &mesh.Export{To: []mesh.ClusterName{"west"}}}}
	for clusters, want := range map[string]int{"": 1, "east, north": 1, "east, west": 0} {
		state := eastWith(t, eastHas("pay pod"), export, applied(t, policy), applied(t, meshSettings("{meshClusters: ["+clusters+"]}")))
		if got := findingsOf(state, mesh.CodeOwnClusterOnly); len(got) != want {
			t.Errorf("with %q: findings for %v, want %d", clusters, got, want)
		}
	}
}
