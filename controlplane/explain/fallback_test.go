package explain_test

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestBackendFallsBackOnTheCalledService(t *testing.T) {
	canary := payRoutes("{route: [{destination: {host: pay-primary}, weight: 100}, {destination: {host: pay-canary}, weight: 0}]}")
	byHeader := payRoutes("{match: [{headers: {x-try: {exact: new}}}], route: [{destination: {host: pay-canary}}]}")
	pinned := withAnnotation(`isthmus.dev/failover: "false"`, canary)
	for _, c := range []struct {
		reason, route string
		west          func(*mesh.Catalogue, *mesh.ExportedService)
		north         []string
		want          string
		reported      bool
	}{
		{"the backend comes first", canary, func(*mesh.Catalogue, *mesh.ExportedService) {}, []string{"pay"}, "west", false},
		{"it has no pods", canary, withoutPods, []string{"pay"}, "north", false},
		{"its cluster is drained", canary, isDrained, []string{"pay"}, "north", false},
		{"a backend for some requests fails over", byHeader, withoutPods, []string{"pay"}, "north", false},
		{"but is not drained into another application", byHeader, isDrained, []string{"pay"}, "west", false},
		{"pods of weight 0 get nothing", canary, withoutPods, []string{"pay", "pay-canary"}, "none", true},
		{"failover is off", pinned, withoutPods, []string{"pay"}, "none", true},
	} {
		for _, exported := range []string{c.route, ""} {
			updates := slices.Concat(changed(westExports(exported, payServices...), c.west), northExports("", c.north...))
			if exported == "" {
				updates = append(updates, applied(t, c.route)...)
			}
			state := eastWith(t, updates)
			got, _ := servedBy(t, state, "caller-eu-a", payEverywhere)
			if found := findingsOf(state, "ISM0338"); got != c.want || (len(found) > 0) != c.reported {
				t.Errorf("%s, own route %t: served by %s with findings for %v; want %s, %t", c.reason, exported == "", got, found, c.want, c.reported)
			}
		}
	}
}

func TestServiceAndImportFallBackOnEachOther(t *testing.T) {
	route := applied(t, `{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "pay"}, "spec": {
		"parentRefs": [{"group": "", "kind": "Service", "name": "pay"}], "rules": [{"backendRefs": [{"name": "pay", "port": 8080},
		{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "pay", "port": 8080}]}]}}`)
	for _, c := range []struct {
		reason string
		more   []mesh.Update
		want   string
	}{
		{"both serve", nil, "east west"},
		{"the local pod fails", failedPod("pay-1"), "west"},
		{"the import has no pods", changed(westExports("", "pay"), withoutPods), "east"},
		{"the Service opts out", append(failedPod("pay-1"), globalOn(t, "Service", "false")...), "none west"},
	} {
		if got, _ := servedBy(t, eastWith(t, westExports("", "pay"), eastHas("pay pod"), route, c.more), "caller-eu-a", "pay"); got != c.want {
			t.Errorf("%s: served by %s, want %s", c.reason, got, c.want)
		}
	}
}

func TestGlobalNameUsesOrReportsEachExporter(t *testing.T) {
	for _, c := range []struct {
		port mesh.Port
		want string
	}{
		{mesh.Port{Number: 8080, Protocol: mesh.TCP, Detect: true}, "west"},
		{mesh.Port{Number: 8080, Protocol: mesh.TCP}, "none"},
		{mesh.Port{Number: 80, Protocol: mesh.HTTP}, "none"},
	} {
		for _, local := range []string{"pay", "pay exported"} {
			updates := eastHas(local)
			service := updates[0].(mesh.SetObject).Value.(*mesh.Service)
			service.Ports, service.Global = []mesh.Port{c.port}, new(true)
			state := eastWith(t, westExports("", "pay"), updates)
			got, _ := servedBy(t, state, "caller-eu-a", "pay")
			if found := findingsOf(state, "ISM0338"); got != c.want || (len(found) > 0) != (c.want == "none") {
				t.Errorf("%s, %+v: served by %s with findings for %v, want %s", local, c.port, got, found, c.want)
			}
		}
	}
}

func TestSidecarReachesTheBackendsOfAListedHost(t *testing.T) {
	const pay, primary = "pay.shop.svc.cluster.local", "pay-primary.shop.svc.cluster.local"
	for _, c := range []struct{ reason, routeIn, hosts, want string }{
		{"the service's route", "shop", "./" + pay, "east"},
		{"a third namespace's route", "bank", "./" + pay, "none"},
		{"unless the Sidecar lists that namespace", "bank", `"*/` + pay + `"`, "east"},
		{"an excluded backend", "shop", `./*, "~shop/` + primary + `"`, "none"},
	} {
		route := manifest("VirtualService", c.routeIn+"/pay", "{hosts: ["+pay+"], http: [{route: [{destination: {host: "+primary+"}}]}]}")
		sidecar := manifest("Sidecar", "shop/default", "{egress: [{hosts: ["+c.hosts+"]}]}")
		state := eastWith(t, eastHas("pay", "pay-primary pod"), applied(t, route), applied(t, sidecar))
		if got, _ := servedBy(t, state, "caller-eu-a", pay); got != c.want {
			t.Errorf("%s: served by %s, want %s", c.reason, got, c.want)
		}
	}
}
