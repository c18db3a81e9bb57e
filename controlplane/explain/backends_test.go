package explain_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

const (
	payEverywhere = "pay.shop.svc.clusterset.local"
	paySplit      = "route: [{destination: {host: pay-primary}, weight: 80}, {destination: {host: pay-canary}, weight: 20}]"
)

var (
	payServices = []string{"pay", "pay-primary", "pay-canary"}
	payHeaders  = []explain.Header{{Name: "x-try", Value: "new"}, {Name: "content-type", Value: "application/grpc"}}
)

func payRoutes(http string) string {
	return manifest("VirtualService", "shop/pay", "{hosts: [pay], gateways: [mesh], http: ["+http+"]}")
}

// payAttached is an HTTPRoute or a GRPCRoute with the weights of paySplit.
func payAttached(kind, more string) string {
	return fmt.Sprintf(`{"apiVersion": "gateway.networking.k8s.io/v1", "kind": %q, "metadata": {"name": "pay", "namespace": "shop"}, "spec": {
		"parentRefs": [{"group": "", "kind": "Service", "name": "pay"}], "rules": [{%s"backendRefs": [
		{"name": "pay-primary", "port": 8080, "weight": 80}, {"name": "pay-canary", "port": 8080, "weight": 20}]}]}}`, kind, more)
}

// westExports is the catalogue of west with some services, and a route for pay unless that is empty.
func westExports(route string, services ...string) []mesh.Update {
	c := &mesh.Catalogue{Cluster: "west", Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	for _, s := range services {
		e := &mesh.ExportedService{Name: name(s), Ports: http8080, Identities: []string{"shop/pay"}, Served: true}
		e.Slots = []mesh.Slot{slot(0, "us-a", "v1", 1)}
		if s == "pay" && route != "" {
			e.VirtualServices = [][]byte{[]byte(route)}
			e.Producer = config.Producer("west", e)
		}
		c.Services[e.Name] = e
	}
	return []mesh.Update{mesh.SetRemote{Cluster: "west", Catalogue: c}}
}

// eastHas returns Services of east. Each is a name with any of the words "pod", "exported" and "accepts" (west's routes).
func eastHas(services ...string) (out []mesh.Update) {
	for i, text := range services {
		words := strings.Fields(text)
		s := words[0]
		service := &mesh.Service{Name: name(s), Ports: http8080, Selector: map[string]string{"app": s}}
		out = append(out, mesh.SetObject{Name: object(config.KindService, s), Value: service})
		if slices.Contains(words, "pod") {
			out = append(out, instance(s+"-1", s, "eu-a", fmt.Sprintf("10.0.1.%d", i+1)))
		}
		if slices.Contains(words, "accepts") {
			out = append(out, mesh.SetObject{Name: object(config.KindServiceExport, s), Value: &mesh.Export{RoutesFrom: []mesh.ClusterName{"west"}}})
		} else if slices.Contains(words, "exported") {
			out = append(out, mesh.SetObject{Name: object(config.KindServiceExport, s), Value: &mesh.Export{}})
		}
	}
	return out
}

// eastWith is east after some updates, with an address for every host.
func eastWith(t *testing.T, updates ...[]mesh.Update) world.Folded {
	t.Helper()
	state, err := explain.Apply(east(t).Apply(slices.Concat(updates...)...), []explain.Change{{Kind: explain.File}}, nil, "shop")
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// byService sums up shares by "CLUSTER SERVICE", in whole percents.
func byService(a *explain.Answer) map[string]int {
	out := map[string]int{}
	for _, s := range a.Shares {
		if service, _ := mesh.ServiceOf(s.Host); s.Predicted > 0 {
			out[strings.TrimSpace(string(s.Cluster)+" "+service.Name)] += int(math.Round(100 * s.Predicted))
		}
	}
	return out
}

func findingsOf(state world.Folded, code string) (objects []string) {
	for _, f := range analyze.All(state.Snapshot()) {
		if f.Code == code {
			objects = append(objects, f.Object)
		}
	}
	return objects
}

func TestImporterFollowsCanaryOfServices(t *testing.T) {
	split, apex := map[string]int{"west pay-primary": 80, "west pay-canary": 20}, map[string]int{"west pay": 100}
	route := payRoutes("{" + paySplit + "}")
	mirror := `"filters": [{"type": "RequestMirror", "requestMirror": {"backendRef": {"name": "pay-canary", "port": 8080}}}], `
	scope := applied(t, manifest("Sidecar", "shop/default", "{egress: [{hosts: [shop/pay.shop.svc.cluster.local]}]}"))
	for _, c := range []struct {
		reason   string
		route    string
		exported []string
		east     []mesh.Update
		want     map[string]int
		reported bool
	}{
		{"a VirtualService", route, payServices, nil, split, false},
		{"an HTTPRoute", payAttached("HTTPRoute", ""), payServices, nil, split, false},
		{"a GRPCRoute", payAttached("GRPCRoute", ""), payServices, nil, split, false},
		{"retries", payRoutes("{timeout: 5s, retries: {attempts: 3, retryOn: 5xx}, " + paySplit + "}"), payServices, nil, split, false},
		{"a mirror is dropped, not the route", payRoutes("{mirror: {host: pay-canary}, " + paySplit + "}"), payServices, nil, split, false},
		{"so is an HTTPRoute's", payAttached("HTTPRoute", mirror), payServices, nil, split, false},
		{
			"a header match",
			payRoutes("{match: [{headers: {x-try: {exact: new}}}], route: [{destination: {host: pay-canary}}]}, {" + paySplit + "}"),
			payServices, nil, map[string]int{"west pay-canary": 100}, false,
		},
		{
			"weight 0 needs no export", payRoutes("{route: [{destination: {host: pay-primary}, weight: 100}, {destination: {host: pay-canary}}]}"),
			payServices[:2], nil, map[string]int{"west pay-primary": 100}, false,
		},
		{
			"the service stands in for an unexported backend", route, payServices[:2], nil,
			map[string]int{"west pay-primary": 80, "west pay": 20}, true,
		},
		{"a Sidecar need not list the backends", route, payServices, scope, split, false},
		{
			"another namespace is out of reach", payRoutes("{route: [{destination: {host: pay.bank.svc.cluster.local}}]}"),
			payServices, nil, apex, false,
		},
		{"so is a Service that only east exports", payRoutes("{route: [{destination: {host: ratings}}]}"), payServices, nil, apex, true},
		{"so is an unexported one", payRoutes("{route: [{destination: {host: payroll}}]}"), payServices, nil, apex, true},
		{
			"so are east's pods of a backend", route, payServices, eastHas("pay-canary pod exported"),
			map[string]int{"west pay-primary": 80, "west pay": 20}, true,
		},
		{
			"unless east accepts west's routes", route, payServices, eastHas("pay-canary pod accepts"),
			map[string]int{"west pay-primary": 80, "east pay-canary": 20}, false,
		},
		{"east's pods of the service keep its traffic", route, payServices, eastHas("pay pod exported"), map[string]int{"east pay": 100}, false},
	} {
		state := eastWith(t, westExports(c.route, c.exported...), c.east)
		call := explain.Call{From: "caller-eu-a.shop", Host: payEverywhere, Headers: payHeaders}
		if got := byService(ask(t, state, call)); !maps.Equal(got, c.want) {
			t.Errorf("%s: shares are %v, want %v", c.reason, got, c.want)
		}
		if found := findingsOf(state, mesh.CodeBackendLocal); (len(found) > 0) != c.reported {
			t.Errorf("%s: %s is reported for %v, want a finding: %t", c.reason, mesh.CodeBackendLocal, found, c.reported)
		}
		if a := analyze.Accepted(state.Snapshot(), "west"); c.reported && (len(a) != 1 || !strings.Contains(a[0].Reason, "its share goes to")) {
			t.Errorf("%s: route list shows %+v, want the replaced backend", c.reason, a)
		}
	}
}

func TestOwnCanaryOfServicesFailsOver(t *testing.T) {
	route := payRoutes("{" + paySplit + "}")
	forBoth := strings.Replace(route, "[pay]", "["+payEverywhere+", pay]", 1)
	pinned := strings.Replace(route, "[pay]", "["+payEverywhere+"]", 1)
	idle := eastHas("pay exported", "pay-primary exported", "pay-canary exported")
	primary := eastHas("pay pod exported", "pay-primary pod exported", "pay-canary exported")
	private := eastHas("pay pod exported", "pay-primary pod exported", "pay-canary pod")
	remote := map[string]int{"west pay-primary": 80, "west pay-canary": 20}
	mixed := map[string]int{"east pay-primary": 80, "west pay-canary": 20}
	stuck := map[string]int{"east pay-primary": 80, "pay-canary": 20}
	for _, c := range []struct {
		reason, route, host string
		east                []mesh.Update
		want                map[string]int
		reported            []string
	}{
		{"without local pods", route, payEverywhere, idle, remote, nil},
		{"also with an HTTPRoute", payAttached("HTTPRoute", ""), payEverywhere, idle, remote, nil},
		{"and with a GRPCRoute", payAttached("GRPCRoute", ""), payEverywhere, idle, remote, nil},
		{"without local Services", route, payEverywhere, nil, remote, nil},
		{"each backend prefers local pods", route, payEverywhere, primary, mixed, nil},
		{"a route for both names", forBoth, payEverywhere, primary, mixed, nil},
		{"a route for only the clusterset name means the local backends", pinned, payEverywhere, primary, stuck, nil},
		{"the local name stays local", route, "pay", primary, stuck, nil},
		{
			"an unexported backend keeps its pods", route, payEverywhere, private,
			map[string]int{"east pay-primary": 80, "east pay-canary": 20}, []string{"ServiceExport shop/pay"},
		},
	} {
		state := eastWith(t, westExports("", payServices...), c.east, applied(t, c.route))
		if got := byService(ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: c.host, Headers: payHeaders})); !maps.Equal(got, c.want) {
			t.Errorf("%s: shares are %v, want %v", c.reason, got, c.want)
		}
		if found := findingsOf(state, mesh.CodeBackendLocal); !slices.Equal(found, c.reported) {
			t.Errorf("%s: %s is reported for %v, want %v", c.reason, mesh.CodeBackendLocal, found, c.reported)
		}
	}
}

func TestWhatIfWeighsServices(t *testing.T) {
	route := payRoutes("{" + paySplit + "}")
	objects, _ := config.Decode([]config.File{{Data: []byte(route)}}, "shop")
	state := eastWith(t, westExports("", payServices...), applied(t, route))
	change := explain.Change{Kind: explain.Weight, A: "shop", B: "pay", Subset: "pay-canary", W: 70}
	state, err := explain.Apply(state, []explain.Change{change}, map[mesh.ObjectName]config.Object{objects[0].ID(): objects[0]}, "shop")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{"west pay-primary": 30, "west pay-canary": 70}
	if got := byService(ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: payEverywhere})); !maps.Equal(got, want) {
		t.Errorf("shares are %v, want %v", got, want)
	}
}
