package translate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

const locationSubsets = `subsets: [
  {name: east, labels: {topology.istio.io/cluster: east}}, {name: west, labels: {topology.istio.io/cluster: west}},
  {name: north, labels: {topology.istio.io/cluster: north}}, {name: us, labels: {topology.kubernetes.io/region: us}},
  {name: east-v1, labels: {topology.istio.io/cluster: east, version: v1}},
  {name: west-v1, labels: {topology.istio.io/cluster: west, version: v1}},
  {name: east-v2, labels: {topology.istio.io/cluster: east, version: v2}}, {name: v2, labels: {version: v2}}]`

// splitOf returns a VirtualService that splits requests and connections as in "east=90 west=10".
func splitOf(annotations, shares string) string {
	var route []string
	for share := range strings.FieldsSeq(shares) {
		subset, weight, _ := strings.Cut(share, "=")
		route = append(route, fmt.Sprintf(`{destination: {host: reviews, subset: %q}, weight: %s}`, subset, weight))
	}
	return fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r, annotations: {%s}},
  spec: {hosts: [reviews], http: [{route: [%[2]s]}], tcp: [{route: [%[2]s]}]}}`, annotations, strings.Join(route, ", "))
}

// splitScene is east with one pod, which imports reviews from one pod in west and one in north.
func splitScene(t *testing.T, l *lab, route string) (east, west, north *scene) {
	east, west, north = l.cluster("east", podIP(4)), l.cluster("west", podIP(1)), l.cluster("north", podIP(3))
	east.Remote["west"], east.Remote["north"] = exported(west), exported(north)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(t, destinationRule("", locationSubsets)+"\n---\n"+route)
	return east, west, north
}

func TestSplitFallsBackOnItsOtherLocations(t *testing.T) {
	sites := []site{{name: "east", region: "eu", pods: "r"}, {name: "north", region: "eu", pods: "r"}, {name: "west", region: "us", pods: "r"}}
	for _, c := range []struct{ reason, annotations, shares, want string }{
		{"each falls back on the other", "", "east=90 west=10", "east > west, west > east"},
		{"fallbacks are in the usual order", "", "west=50 north=30 east=20", "west > east > north, north > east > west, east > north > west"},
		{"weight 0 gets nothing", "", "east=90 west=10 north=0", "east > west, west > east"},
		{"a single destination is pinned", "", "east=100 west=0", "east"},
		{"the annotation pins", `isthmus.dev/failover: "false"`, "east=90 west=10", "east, west"},
		{"a bad annotation does not", `isthmus.dev/failover: "never"`, "east=90 west=10", "east > west, west > east"},
		{"a region is a location", "", "north=50 us=50", "north > west, west > north"},
		{"the whole host is a fallback", "", "=90 west=10", "east > north > west, west > east > north"},
		{"a version falls back on that version only", "", "east-v1=40 west-v1=40 east-v2=20", "east > west, west > east, "},
		{"a version and a cluster are no siblings", "", "v2=50 west=50", ", west"},
	} {
		east, _, _ := splitScene(t, newLab(t), splitOf(c.annotations, c.shares))
		built := build.Host(east.snapshot(), reviews.ClusterSetHost())
		rules := built.For("shop")
		var got []string
		for _, to := range translate.ResolveAll(built, webPort, rules.Traffic.HTTP[0].Targets, rules, nil) {
			destination := strings.Split(to.Cluster, "|")[2]
			if !slices.Contains(built.Destinations(rules), destination) {
				t.Errorf("%s: the route names %s, which is no Envoy cluster", c.reason, to.Cluster)
			}
			shares := sharesOf(t, hostOf(t, destinationRule("", locationSubsets), sites...), destination)
			got = append(got, shares)
			pooled := slices.Clone(sites)
			pooled[2].policy = "{connectionPool: {http: {http2MaxRequests: 100}}}"
			if inParts := sharesOf(t, hostOf(t, destinationRule("", locationSubsets), pooled...), destination); inParts != shares {
				t.Errorf("%s: an exporter's policy changes %q to %q", c.reason, shares, inParts)
			}
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
		}
	}
}

func TestSplitLeavesDrainedCluster(t *testing.T) {
	h := hostOf(t, destinationRule("", locationSubsets),
		site{name: "east", region: "eu", pods: "r", drained: true}, site{name: "west", region: "us", pods: "r"})
	if got := sharesOf(t, h, "east~west"); got != "west > east" {
		t.Errorf("got %q, want west > east", got)
	}
}

func TestChangeOfSplitAmongAllSiblingsKeepsEnvoyClusters(t *testing.T) {
	state := func(shares string) xds.State {
		east, _, _ := splitScene(t, newLab(t), splitOf("", shares))
		return Generate(east, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions)
	}
	before := state("east-v1=90 west-v1=10")
	for _, shares := range []string{"east-v1=10 west-v1=90", "east-v1=0 west-v1=100", "=100"} {
		changed, removed := xds.Diff(before, state(shares), xds.ClusterType)
		changed = slices.DeleteFunc(changed, func(name string) bool { return !strings.HasPrefix(name, "outbound|") })
		if len(changed)+len(removed) > 0 {
			t.Errorf("to %s: changed %v, removed %v", shares, changed, removed)
		}
	}
}

func TestRouteOfAnotherHostGetsItsFallbacks(t *testing.T) {
	const route = `{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: front},
  spec: {hosts: [payroll], http: [{route: [
  {destination: {host: reviews.shop.svc.clusterset.local, subset: east}, weight: 90},
  {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 10}]}]}}`
	east, _, _ := splitScene(t, newLab(t), route)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost(), payroll.LocalHost()})
	front := east.Config.Rules[slices.IndexFunc(east.Config.Rules, func(o *rule.Object) bool { return o.Traffic != nil })]
	east.Config.Rules = slices.DeleteFunc(east.Config.Rules, func(o *rule.Object) bool { return o == front })
	steps := newSteps(east)
	name := translate.ClusterName(8080, "east~west", reviews.ClusterSetHost())
	for _, value := range []any{front, nil} {
		state := steps(mesh.SetObject{Name: front.Name, Value: value})
		routes, _ := state.Get(xds.RouteType, translate.RouteName(payroll.LocalHost(), 8080))
		_, hasCluster := state.Get(xds.ClusterType, name)
		_, hasEndpoints := state.Get(xds.EndpointType, name)
		routed, want := strings.Contains(string(routes.Body.Value), name), value != nil
		if routed != want || hasCluster != want || hasEndpoints != want {
			t.Errorf("route %t, cluster %t, endpoints %t; want all %t", routed, hasCluster, hasEndpoints, want)
		}
	}
}

// No control plane runs here, so only Envoy's retries and ejections move the traffic.
func TestSplitFailsOverWithoutControlPlane(t *testing.T) {
	l := newLab(t)
	east, west, north := splitScene(t, l, splitOf("", "west=90 east=10 north=0"))
	for _, s := range []*scene{east, west, north} {
		l.server(s, 0)
	}
	l.gateway(north)
	stopWest, _ := l.gateway(west)
	ports := l.client(east)
	web, tcp := ports[translate.RouteName(reviews.ClusterSetHost(), 8080)], ports[translate.RouteName(reviews.ClusterSetHost(), 7000)]
	if by, failed, _ := l.load(web, "GET", 100); by["west-0"] < 70 || by["west-0"]+by["east-0"] != 100 {
		t.Fatalf("before the fault: served by %v, failed %.300q", by, failed)
	}
	stopWest()
	if by, failed, _ := l.load(web, "GET", 100); by["east-0"] != 100 {
		t.Errorf("without west: served by %v, want east-0; failed %.300q", by, failed)
	}
	for range 10 {
		if line, err := hello(tcp); err != nil || !strings.Contains(line, "east-0") {
			t.Fatalf("without west: a connection got %q, %v", line, err)
		}
	}
}

func TestRequestsLeaveDeadClusterThatSharesTheirPriority(t *testing.T) {
	l := newLab(t)
	l.members[1].Region = "eu"
	var pods []string
	for i := range 32 {
		pods = append(pods, podIP(20+i))
	}
	east, west, north := l.cluster("east"), l.cluster("west", podIP(1), podIP(2), podIP(3), podIP(4)), l.cluster("north", pods...)
	for i := range 4 {
		l.server(west, i)
	}
	l.gateway(west) // north has none
	east.Remote["west"], east.Remote["north"] = exported(west), exported(north)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	if by, failed, _ := l.load(l.client(east)[translate.RouteName(reviews.ClusterSetHost(), 8080)], "POST", 60); total(by) != 60 {
		t.Errorf("60 POSTs were served by %v; failed %.300q", by, failed)
	}
}

func TestSpillOnLoadKeepsFailover(t *testing.T) {
	l := newLab(t)
	east, west := l.cluster("east", podIP(4), podIP(5)), l.cluster("west", podIP(1))
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(t, destinationRule(`isthmus.dev/spill-on-load: "true"`, ""))
	l.server(east, 0)
	l.server(east, 1)
	l.server(west, 0)
	l.gateway(west)
	web := l.client(east)[translate.RouteName(reviews.ClusterSetHost(), 8080)]
	if by, failed, _ := l.load(web, "GET", 100); by["east-0"]+by["east-1"] < 99 {
		t.Errorf("at low load: served by %v, want east; failed %.300q", by, failed)
	}
	l.proxies["east-0"].stop()
	l.proxies["east-1"].stop()
	if by, failed, _ := l.load(web, "GET", 50); by["west-0"] != 50 {
		t.Errorf("without east's pods: served by %v, want west-0; failed %.300q", by, failed)
	}
}

// newSteps returns a function that applies an update to a scene, and translates only what has changed for its caller.
func newSteps(s *scene) func(mesh.Update) xds.State {
	folded := world.Folded{}.Apply(s.updates()...)
	plan := build.From(folded.Snapshot(), testOptions)
	return func(u mesh.Update) xds.State {
		folded = folded.Apply(u)
		plan = plan.Step(folded.Snapshot())
		state, _ := plan.For(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, build.Own{})
		return state
	}
}
