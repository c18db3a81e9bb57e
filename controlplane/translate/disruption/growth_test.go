//go:build integration

package disruption_test

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

var growingServices = []string{"web", "db", "misc"}

// grow draws one addition to a federation. n makes its names and addresses unique.
func grow(t *rapid.T, s *world.Snapshot, n byte) mesh.Update {
	trust := *s.Trust
	trust.Members = slices.Clone(trust.Members)
	m := &trust.Members[rapid.IntRange(0, len(trust.Members)-1).Draw(t, "member")]
	at := func(port uint16) []mesh.Gateway {
		return []mesh.Gateway{{Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 51, 100, n}), port)}}
	}
	service := mesh.ServiceName{Namespace: "shop", Name: rapid.SampledFrom(growingServices).Draw(t, "service")}
	switch what := rapid.SampledFrom([]string{"address", "hub", "member", "exporter", "pod"}).Draw(t, "addition"); {
	case what == "address":
		m.Gateways = slices.Concat(m.Gateways, at(rapid.SampledFrom([]uint16{15443, 16443}).Draw(t, "port")))
	case what == "hub":
		port := 15500 + uint16(n)
		hub := trust.Members[rapid.IntRange(0, len(trust.Members)-1).Draw(t, "hub")]
		m.Via = slices.Concat(m.Via, []mesh.Tunnel{{Hub: hub.Name, Port: port, HubGateways: hub.Gateways}})
		m.Gateways = slices.Concat(m.Gateways, at(port))
	case what == "member":
		name := mesh.ClusterName(fmt.Sprint("c", n))
		trust.Members = append(trust.Members, mesh.Member{Name: name, Namespaces: []string{"*"}, Gateways: at(15443)})
	case m.Name == trust.Self:
		name := fmt.Sprint("pod", n)
		return mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: name}, ServiceAccount: name, Zone: name, Ready: true,
			Address: netip.AddrFrom4([4]byte{10, 0, 1, n}), Labels: map[string]string{"app": service.Name, "version": "v2"},
			Bare: rapid.Bool().Draw(t, "no sidecar"),
		}}
	default:
		return withRemotePod(s, m.Name, service, n)
	}
	return mesh.SetTrust{Trust: &trust}
}

// withRemotePod adds a pod with a new identity to another cluster, which exports its service.
func withRemotePod(s *world.Snapshot, cluster mesh.ClusterName, name mesh.ServiceName, n byte) mesh.Update {
	c := &mesh.Catalogue{Cluster: cluster, StandIns: true, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	if old := s.Remote.At(cluster); old != nil {
		maps.Copy(c.Services, old.Services)
	}
	e := *cmp.Or(c.Services[name], &mesh.ExportedService{Name: name, Ports: s.Services.At(name).Ports, Served: true, Clients: mesh.AllClients})
	e.Identities = slices.Concat(e.Identities, []string{fmt.Sprint("shop/a", n)})
	e.Slots = slices.Concat(e.Slots, []mesh.Slot{{Index: uint32(n), Healthy: 1, Total: 1}})
	c.Services[name] = &e
	return mesh.SetRemote{Cluster: cluster, Catalogue: c}
}

// growthRules are objects that put identities or destinations into the filter chains of TCP ports.
var growthRules = []string{
	"{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: p}, spec: {mtls: {mode: STRICT}}}",
	`{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: p}, spec: {rules: [{from: [{source: {principals:
  [mesh.example.com/ns/shop/sa/web, c1.mesh.example.com/ns/shop/sa/db]}}]}]}}`,
	`{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: p},
  spec: {action: DENY, rules: [{from: [{source: {namespaces: [bank]}}]}]}}`,
	`{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: p}, spec: {hosts: [db], tcp: [{route: [
  {destination: {host: db, subset: v1}, weight: 50}, {destination: {host: misc, port: {number: 7000}}, weight: 50}]}]}}`,
	`{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: {isthmus.dev/global: "true"}}}`,
}

func TestGrowthOfTheFederationKeepsFilterChains(t *testing.T) {
	t.Parallel()
	var hosts []mesh.Host
	exports, ports := "", map[mesh.ServiceName]mesh.EdgePorts{{Namespace: "shop", Name: "db"}: {5432: 20000}}
	for _, name := range growingServices {
		hosts = append(hosts, mesh.ServiceName{Namespace: "shop", Name: name}.ClusterSetHost())
		exports += "{apiVersion: multicluster.x-k8s.io/v1alpha1, kind: ServiceExport, metadata: {name: " + name + "}}\n---\n"
	}
	edge := mesh.ProxyID{Kind: mesh.Edge, Namespace: mesh.SystemNamespace, Instance: "edge"}
	base := baseState(t, hosts...)
	trust := *base.Snapshot().Trust
	trust.Members = slices.Clone(trust.Members)
	trust.Members[0].Gateways = trust.Members[1].Gateways
	base = base.Apply(mesh.SetTrust{Trust: &trust}, mesh.SetEdgePorts{Ports: ports},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: edge.Workload(), Address: netip.MustParseAddr("10.0.0.9"), Edge: true, Ready: true}})
	advance := func(m translated, state world.Folded) translated {
		next := m.with(state)
		for _, id := range []mesh.ProxyID{edge, {Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}} {
			next.proxies[id], _ = next.plan.For(id, build.Own{})
			if next.proxies[id].Len(xds.ListenerType) == 0 {
				t.Fatalf("%s has no listener", id)
			}
		}
		return next
	}
	var starts []translated
	for _, object := range growthRules {
		starts = append(starts, advance(translated{plan: build.New(translate.Options{})}, analyze.Applied(base, decode(t, exports+object))))
	}
	headless := *base.Snapshot().Services.At(mesh.ServiceName{Namespace: "shop", Name: "db"}) // files cannot declare one
	headless.Headless = true
	starts = append(starts, advance(starts[0], starts[0].state.Apply(
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "db"}, Value: &headless})))
	rapid.Check(t, func(draw *rapid.T) {
		before := starts[rapid.IntRange(0, len(starts)-1).Draw(draw, "rule")]
		for n := range byte(5) {
			after := advance(before, before.state.Apply(grow(draw, before.state.Snapshot(), n+1)))
			for id, had := range before.proxies {
				if !keepsChains(t, had, after.proxies[id]) {
					changed, removed := xds.Diff(had, after.proxies[id], xds.ListenerType)
					draw.Fatalf("%s closes connections: listeners %v change, and %v go", id, changed, removed)
				}
			}
			before = after
		}
	})
}
