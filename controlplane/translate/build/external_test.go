package build

import (
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

var shopSidecar = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}

func TestExternalServicesAreKnownBeforeTheirFirstUse(t *testing.T) {
	for _, name := range []mesh.ServiceName{{Namespace: "default", Name: "kubernetes"}, {Namespace: "bank", Name: "database"}} {
		service := &mesh.Service{
			Name: name, Address: netip.MustParseAddr("10.96.0.1"), Listed: true,
			Ports: []mesh.Port{{Name: "https", Number: 443, TargetPort: 6443, Protocol: mesh.TCP}},
		}
		endpoint := mesh.Listed{Address: netip.MustParseAddr("192.0.2.1"), Ready: true, Ports: map[string]uint32{"https": 6443}}
		state := world.Folded{}.Apply(base()...).Apply(
			mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: name.Namespace, Name: name.Name}, Value: service},
			mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{endpoint}})
		got, _ := From(state.Snapshot(), options).Select(shopSidecar, demandOf(), Selection{})
		if _, ok := got.Get(xds.ListenerType, "10.96.0.1_443"); !ok {
			t.Errorf("%s has no listener", name)
		}
		state = state.Apply(stored(t, "MeshSettings", "isthmus-system/default", 1, "{defaultServiceExportTo: [.]}"))
		got, _ = From(state.Snapshot(), options).Select(shopSidecar, demandOf(), Selection{})
		if answer := answerOf(t, got, "10.96.0.1"); answer.Host != "" {
			t.Errorf("%s is hidden, but the agent gets %v", name, answer)
		}
	}
}

func TestAgentLearnsShortNamesAndReservedAddresses(t *testing.T) {
	const host, vip = "web.shop.svc.cluster.local", "240.255.200.1"
	state, demand := world.Folded{}.Apply(base()...), demandOf(hostload.ShortNamesKey)
	plan := From(state.Snapshot(), options)
	got, had := plan.Select(shopSidecar, demand, Selection{})
	excluded := func() bool {
		return hostload.ShortNames(answerOf(t, got, hostload.ShortNamesKey).ShortNames).Excludes(host)
	}
	if !excluded() {
		t.Error("web.shop counts as a Service before one exists")
	}
	state = state.Apply(stored(t, "Service", "shop/web", 1, "{selector: {app: web}, ports: [{port: 80}]}"),
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{host: netip.MustParseAddr(vip)}})
	got, _ = plan.Step(state.Snapshot()).Select(shopSidecar, demand, had)
	if excluded() {
		t.Error("the agent may resolve the Service web.shop as a public name")
	}
	if reserved := answerOf(t, got, xds.OnDemandIndex).Index.Reserved; !slices.Equal(reserved, []string{vip}) {
		t.Errorf("the reserved addresses are %v, want %s", reserved, vip)
	}
}
