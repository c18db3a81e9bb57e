package build

import (
	"bytes"
	"net/netip"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func databaseWith(traits mesh.Traits) mesh.Update {
	return mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "db"}, Value: &mesh.Service{
		Name: database, Ports: dbPorts, Listed: true, Address: netip.MustParseAddr("10.96.0.5"), Traits: &traits,
	}}
}

// databaseOn lists one endpoint on each node, from 10.1.0.1 on.
func databaseOn(nodes ...string) mesh.Update {
	u := mesh.SetEndpoints{Service: database}
	for i, node := range nodes {
		address := netip.AddrFrom4([4]byte{10, 1, 0, byte(i + 1)})
		e := mesh.Listed{Address: address, Node: node, Ready: true, Ports: map[string]uint32{"http": 8080}}
		u.Endpoints = append(u.Endpoints, e)
	}
	return u
}

func TestNodeLocalServiceStaysOnTheClientsNode(t *testing.T) {
	g := newGatewayScenario(t, mesh.SystemNamespace)
	g.apply("Gateway", "shop/g", httpGateway)
	g.apply("VirtualService", "shop/v",
		"{hosts: [a.example.com], gateways: [g], http: [{route: [{destination: {host: db, port: {number: 80}}}]}]}")
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "client"}
	clientsOn := func(node string) []mesh.Update {
		gateway := *g.pod
		gateway.Node = node
		client := &mesh.Workload{Name: id.Workload(), Node: node}
		return []mesh.Update{mesh.SetWorkload{Workload: &gateway}, mesh.SetWorkload{Workload: client}}
	}
	local, set := database.LocalHost(), database.ClusterSetHost()
	demand, selection := demandOf(string(local), string(set)), Selection{}
	step := func(why, want string, updates ...mesh.Update) {
		g.step(updates...)
		var sidecar xds.State
		sidecar, selection = g.plan.Select(id, demand, selection)
		check := func(who string, state xds.State, host mesh.Host) {
			r, ok := state.Get(xds.EndpointType, translate.ClusterName(80, "", host))
			got := ""
			for _, n := range []string{"1", "2"} {
				if bytes.Contains(r.Body.GetValue(), []byte("10.1.0."+n)) {
					got += n
				}
			}
			if !ok || got != want {
				t.Errorf("%s: the %s has endpoints %q of %s (found: %t), want %q", why, who, got, host, ok, want)
			}
		}
		check("sidecar", sidecar, local)
		check("sidecar", sidecar, set)
		check("gateway", g.got, local)
	}
	export := mesh.ObjectName{Kind: "ServiceExport", Namespace: "shop", Name: "db"}
	g.step(append(clientsOn("a"), databaseOn("a", "b"), mesh.SetObject{Name: export, Value: &mesh.Export{}})...)
	step("policy Cluster", "12", databaseWith(mesh.Traits{}))
	step("policy Local", "1", databaseWith(mesh.Traits{NodeLocal: true}))
	step("the endpoints move", "2", databaseOn("b", "a"))
	step("clients on no node", "12", clientsOn("")...)
	step("a node without endpoints", "", clientsOn("c")...)
	step("policy Cluster again", "12", databaseWith(mesh.Traits{}))
}

func TestSessionAffinityHashesAtTheLocalName(t *testing.T) {
	s := world.Folded{}.Apply(base()...).Apply(databaseWith(mesh.Traits{AffinitySeconds: 60})).Snapshot()
	state, _ := From(s, options).For(clients()[1], Own{})
	for _, p := range dbPorts {
		var c clusterv3.Cluster
		r, _ := state.Get(xds.ClusterType, translate.ClusterName(p.Number, "", database.LocalHost()))
		if err := r.Body.UnmarshalTo(&c); err != nil || c.LbPolicy != clusterv3.Cluster_RING_HASH {
			t.Errorf("port %d is balanced by %v (%v), want a hash", p.Number, c.LbPolicy, err)
		}
	}
}
