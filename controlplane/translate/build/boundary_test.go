package build

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/xds"
)

// Clients in east call the service web, whose routes may lead to its backends. North is in their region, and west is not.
var (
	bounded         = mesh.ServiceName{Namespace: "shop", Name: "web"}
	boundedServices = []string{"web", "primary", "canary"}
	boundedPorts    = []mesh.Port{
		{Name: "http", Number: 80, TargetPort: 80, Protocol: mesh.HTTP}, {Name: "tcp", Number: 90, TargetPort: 90, Protocol: mesh.TCP},
	}
	boundedClient  = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "client"}
	boundedGateway = mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "gateway"}
)

func oneOf(t *rapid.T, label string, all ...string) string {
	return rapid.SampledFrom(all).Draw(t, label)
}

func annotatedObject(kind, id, annotations, spec string) string {
	api := "networking.istio.io/v1"
	if kind == config.KindMeshSettings {
		api = "isthmus.dev/v1alpha1"
	}
	namespace, name, _ := strings.Cut(id, "/")
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s, annotations: {%s}}\nspec: %s\n",
		api, kind, name, namespace, annotations, spec)
}

func anySplit(t *rapid.T, port int, hosts ...string) string {
	return fmt.Sprintf("route: [{destination: {host: %s, port: {number: %d}}, weight: 50}, "+
		"{destination: {host: %s, port: {number: %[2]d}}, weight: %[4]s}]",
		oneOf(t, "first", hosts...), port, oneOf(t, "second", hosts...), oneOf(t, "weight", "50", "0"))
}

var namesOfWeb = []string{"web", "web.shop.svc.clusterset.local", "web, subset: west", "web.shop.svc.clusterset.local, subset: north"}

func anyRoutesOfWeb(t *rapid.T) string {
	hosts := append([]string{"primary", "canary", "canary.shop.svc.clusterset.local"}, namesOfWeb...)
	return annotatedObject("VirtualService", "shop/web", "", fmt.Sprintf("{hosts: [web], http: [{%s%s, mirror: {host: %s}}], tcp: [{%s}]}",
		oneOf(t, "action", "", "rewrite: {uri: /b}, ", "rewrite: {uri: /b}, headers: {request: {set: {x: a}}}, ",
			"match: [{uri: {exact: /a}}], redirect: {uri: /b}}, {", "fault: {abort: {httpStatus: 418, percentage: {value: 1}}}, "),
		anySplit(t, 80, hosts...), oneOf(t, "mirror", hosts...), anySplit(t, 90, hosts...)))
}

func anyExports(t *rapid.T, cluster mesh.ClusterName) mesh.Update {
	flag := func(name string) bool { return rapid.IntRange(0, 2).Draw(t, name) == 2 }
	c := &mesh.Catalogue{Cluster: cluster, Drained: flag("drained"), Lost: flag("lost"), StandIns: !flag("0.4.0")}
	c.Services = map[mesh.ServiceName]*mesh.ExportedService{}
	for _, short := range boundedServices[:rapid.IntRange(1, 3).Draw(t, "exported")] {
		e := &mesh.ExportedService{Name: mesh.ServiceName{Namespace: "shop", Name: short}, Ports: boundedPorts, Served: true}
		e.Clients = mesh.AllClients
		failed := rapid.Uint32Range(0, 3).Draw(t, "failed")
		e.Identities, e.Slots = []string{"shop/web"}, []mesh.Slot{{Healthy: 3 - failed, Failed: failed, Total: 3}}
		if short == "web" && flag("routed") {
			e.VirtualServices = [][]byte{[]byte(anyRoutesOfWeb(t))}
			e.Producer = config.Producer(cluster, e)
		}
		if flag("policy") {
			rules := []admission.Rule{{Clients: []admission.Clients{{Patterns: []string{"*/sa/client"}}}}}
			e.Admission = (&admission.Summary{Guards: []admission.Guard{{Allow: "shop/web", Rules: rules}}}).Encode()
		}
		c.Services[e.Name] = e
	}
	return mesh.SetRemote{Cluster: cluster, Catalogue: c}
}

const trafficEvents = 10

func trafficEvent(t *rapid.T, kind int) mesh.Update {
	service := mesh.ServiceName{Namespace: "shop", Name: oneOf(t, "service", boundedServices...)}
	switch kind {
	case 0:
		return anyExports(t, "west")
	case 1:
		return anyExports(t, "north")
	case 2:
		return mesh.SetDrained{Drained: rapid.Bool().Draw(t, "drained")}
	case 3:
		ready := rapid.Bool().Draw(t, "ready")
		return mesh.SetHealth{Name: mesh.WorkloadName(service), Ready: ready, Failed: !ready}
	case 4:
		value := rapid.SampledFrom([]any{nil, &mesh.Export{}, &mesh.Export{RoutesFrom: []mesh.ClusterName{"west"}}}).Draw(t, "export")
		return mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindServiceExport, Namespace: "shop", Name: service.Name}, Value: value}
	case 5:
		value := rapid.SampledFrom([]any{nil, &mesh.Namespace{}, &mesh.Namespace{Global: true}}).Draw(t, "namespace")
		return mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindNamespace, Namespace: "shop", Name: "shop"}, Value: value}
	case 6:
		spill := oneOf(t, "spill", "", `isthmus.dev/failover-threshold: "100"`, `isthmus.dev/spill-on-load: "true"`)
		balance := oneOf(t, "balance", "", "localityLbSetting: {enabled: false}", "localityLbSetting: {failover: [{from: eu, to: us}]}",
			`localityLbSetting: {distribute: [{from: "*", to: {eu: 50, us: 50}}]}`, "consistentHash: {useSourceIp: true}")
		return decodedUpdate(t, annotatedObject("DestinationRule", "shop/web", spill, "{host: web, trafficPolicy: {loadBalancer: {"+balance+
			"}}, subsets: [{name: west, labels: {topology.istio.io/cluster: west}}, {name: north, labels: {topology.istio.io/cluster: north}}]}"))
	case 7:
		hosts := oneOf(t, "listed", "./*", "./web.shop.svc.cluster.local")
		return decodedUpdate(t, annotatedObject("Sidecar", "shop/default", "", "{egress: [{hosts: ["+hosts+"]}]}"))
	case 8:
		spec := "{hosts: [shop.example], gateways: [web], http: [{" + anySplit(t, 80, namesOfWeb...) + "}]}"
		return decodedUpdate(t, annotatedObject("VirtualService", "shop/ingress", "", spec))
	}
	u := decodedUpdate(t, anyRoutesOfWeb(t)).(mesh.SetObject)
	if rapid.IntRange(0, 2).Draw(t, "no route") == 2 {
		u.Value = nil
	}
	return u
}

func boundedMesh(t *rapid.T) []mesh.Update {
	members := []mesh.Member{member("west", "*"), member("north", "*"), member("east", "*")}
	members[0].Region, members[1].Region, members[2].Region = "us", "eu", "eu"
	out := []mesh.Update{trust(members...), mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{bounded: {80: 20000, 90: 20001}}}}
	for _, source := range mesh.Sources {
		out = append(out, mesh.Synced{Source: source})
	}
	workloads := []*mesh.Workload{
		{Name: boundedClient.Workload()}, {Name: edgeID.Workload(), Edge: true},
		{Name: boundedGateway.Workload(), Ingress: true, Labels: map[string]string{"istio": "ingressgateway"}},
	}
	for i, short := range boundedServices {
		name, labels := mesh.ServiceName{Namespace: "shop", Name: short}, map[string]string{"app": short}
		workloads = append(workloads, &mesh.Workload{Name: mesh.WorkloadName(name), Labels: labels})
		object := mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: short}
		out = append(out, mesh.SetObject{Name: object, Value: &mesh.Service{Name: name, Selector: labels, Ports: boundedPorts}},
			mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindServiceExport, Namespace: "shop", Name: short}, Value: &mesh.Export{}},
			mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{
				name.LocalHost():      netip.AddrFrom4([4]byte{240, 240, 1, byte(i + 1)}),
				name.ClusterSetHost(): netip.AddrFrom4([4]byte{240, 240, 2, byte(i + 1)}),
			}})
	}
	for i, w := range workloads {
		w.Address, w.ServiceAccount, w.Ready = netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), "client", true
		out = append(out, mesh.SetWorkload{Workload: w})
	}
	for kind := range trafficEvents {
		out = append(out, trafficEvent(t, kind))
	}
	return append(out, decodedUpdate(t, annotatedObject("Gateway", "shop/web", "",
		"{selector: {istio: ingressgateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: [shop.example]}]}")))
}

var (
	outboundName = regexp.MustCompile(`outbound\|[^"]+`)
	// notOfWeb matches the server side, and the backends' own routes and listeners.
	notOfWeb = regexp.MustCompile(`inbound|^primary|^canary|^240\.240\.[12]\.[23]_`)
)

// reachable returns the clusters whose endpoints the routes, mirrors and listeners for web lead to, at any priority.
func reachable(t *rapid.T, s xds.State) map[string]string {
	out := map[string]string{}
	for _, r := range slices.AppendSeq(slices.Collect(s.All(xds.RouteType)), s.All(xds.ListenerType)) {
		if notOfWeb.MatchString(r.Name) {
			continue
		}
		for _, name := range slices.Compact(outboundName.FindAllString(protojson.Format(r.Body), -1)) {
			endpoints, found := s.Get(xds.EndpointType, name)
			if _, hasCluster := s.Get(xds.ClusterType, name); !found || !hasCluster {
				if strings.Contains(name, "~") { // a plain name may be that of a backend that does not exist
					t.Fatalf("%s leads to %s, which the proxy lacks", r.Name, name)
				}
				continue
			}
			a := &endpointv3.ClusterLoadAssignment{}
			if err := endpoints.Body.UnmarshalTo(a); err != nil {
				t.Fatal(err)
			}
			for _, group := range a.GetEndpoints() {
				out[group.GetLocality().GetSubZone()] = r.Name + " leads to " + name
			}
		}
	}
	return out
}

func TestNoRouteDrainOrFailureCrossesABoundary(t *testing.T) {
	const eu, settings = "isthmus.dev/boundary: region/eu", "isthmus-system/default"
	const clusterLocal = "{serviceSettings: [{settings: {clusterLocal: true}, hosts: [web.shop.svc.cluster.local]}]}"
	boundaries := []struct{ object, outside string }{
		{annotatedObject("DestinationRule", "shop/zone", eu, "{host: web}"), "west"},
		{annotatedObject("DestinationRule", "istio-system/zone", "isthmus.dev/boundary: cluster/east region/us", "{host: '*.local'}"), "north"},
		{annotatedObject("MeshSettings", settings, eu, "{}"), "west"},
		{annotatedObject("MeshSettings", settings, "", clusterLocal), "north west"},
		{annotatedObject("MeshSettings", settings, "", "{}"), ""},
	}
	demand, crossings := demandOf(string(bounded.LocalHost()), string(bounded.ClusterSetHost())), map[mesh.ProxyID]int{}
	proxies := []mesh.ProxyID{boundedClient, boundedGateway, edgeID}
	rapid.Check(t, func(t *rapid.T) {
		state, b := world.Folded{}.Apply(boundedMesh(t)...), rapid.SampledFrom(boundaries).Draw(t, "boundary")
		plan, had, next := From(state.Snapshot(), options), map[mesh.ProxyID]Selection{}, decodedUpdate(t, b.object)
		for range 4 {
			state = state.Apply(next)
			plan, next = plan.Step(state.Snapshot()), trafficEvent(t, rapid.IntRange(0, trafficEvents-1).Draw(t, "event"))
			fresh := From(state.Snapshot(), options)
			for _, id := range proxies {
				want, _ := fresh.Select(id, demand, Selection{})
				got, selection := plan.Select(id, demand, had[id])
				had[id] = selection
				sameStates(t, id, want, got)
				for cluster, how := range reachable(t, got) {
					if slices.Contains(strings.Fields(b.outside), cluster) {
						t.Fatalf("%s: %s, which has endpoints in %s", id, how, cluster)
					}
					if _, remote := got.Get(xds.ListenerType, translate.EgressName(mesh.ClusterName(cluster))); remote {
						crossings[id]++
					}
				}
			}
			got, _ := plan.Select(boundedClient, demand, had[boundedClient])
			checkSelection(t, plan, boundedClient, got, had[boundedClient])
		}
	})
	for _, id := range proxies {
		if crossings[id] == 0 && !testing.Short() { // a fifth of the inputs can miss a proxy
			t.Errorf("%s never reached another cluster, so its boundaries were not tested", id)
		}
	}
}
