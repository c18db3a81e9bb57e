package build

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

var (
	database = mesh.ServiceName{Namespace: "shop", Name: "db"}
	edgeID   = mesh.ProxyID{Kind: mesh.Edge, Namespace: mesh.SystemNamespace, Instance: "edge-1"}
	dbPorts  = []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}, {Name: "any", Number: 81, TargetPort: 81, Protocol: mesh.TCP, Detect: true}}
	dbVIPs   = mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{
		database.ClusterSetHost(): netip.MustParseAddr("240.241.0.1"), database.PodHost("west", "db-0"): netip.MustParseAddr("240.241.0.2"),
	}}
)

func remoteDatabase(headless, ready bool, clients mesh.Clients) mesh.Update {
	service := &mesh.ExportedService{
		Name: database, Ports: dbPorts, Traits: &mesh.Traits{Headless: headless}, Clients: clients, Slots: []mesh.Slot{{Healthy: 1, Total: 1, Edge: ready}},
	}
	if headless {
		service.Pods = []mesh.PodRecord{{Hostname: "db-0", Address: netip.MustParseAddr("10.0.0.1"), Ports: []uint32{8080, 81}, Ready: ready}}
	}
	return mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{database: service}}}
}

func anyMultiClusterUpdate(t *rapid.T) mesh.Update {
	flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
	object := func(kind, name string, value any) mesh.Update {
		if rapid.IntRange(0, 4).Draw(t, "deleted") == 0 {
			value = nil
		}
		return mesh.SetObject{Name: mesh.ObjectName{Kind: kind, Namespace: "shop", Name: name}, Value: value}
	}
	pod, address := mesh.WorkloadName{Namespace: "shop", Name: "w1"}, netip.MustParseAddr("10.0.0.1")
	switch rapid.IntRange(0, 12).Draw(t, "kind") {
	case 0:
		headless, affinity := flag("headless"), uint32(rapid.IntRange(0, 1).Draw(t, "affinity"))
		return object("Service", "db", &mesh.Service{
			Name: database, Selector: map[string]string{"app": "db"}, Ports: dbPorts, Listed: true, Headless: headless, Traits: &mesh.Traits{Headless: headless, AffinitySeconds: affinity},
		})
	case 1:
		return object("ServiceExport", "db", &mesh.Export{RequireSidecar: flag("sidecars")})
	case 2:
		return object("Service", database.Derived().Name, &mesh.ClusterSetIP{Import: database, Address: netip.MustParseAddr("10.96.0.9")})
	case 3:
		return mesh.SetWorkload{Workload: &mesh.Workload{Name: pod, Address: address, Labels: map[string]string{"app": "db"}, ServiceAccount: "db", Ready: true, Bare: flag("bare")}}
	case 4:
		return mesh.SetEndpoints{Service: database, Endpoints: []mesh.Listed{{Workload: pod, Address: address, Hostname: "db-0", Ready: flag("ready"), Ports: map[string]uint32{"http": 8080, "any": 81}}}}
	case 5:
		return mesh.SetSlots{Service: database, Slots: mesh.Placement{Slots: []mesh.SlotPods{{Slot: mesh.Slot{Index: uint32(rapid.IntRange(0, 1).Draw(t, "slot"))}, Pods: []mesh.WorkloadName{pod}}}}}
	case 6:
		at := netip.AddrFrom4([4]byte{10, 0, 1, byte(rapid.IntRange(1, 2).Draw(t, "edge"))})
		return mesh.SetWorkload{Workload: &mesh.Workload{Name: edgeID.Workload(), Address: at, Edge: true, Ready: true}}
	case 7:
		return mesh.SetHealth{Name: edgeID.Workload(), Ready: flag("ready")}
	case 8:
		return remoteDatabase(flag("headless"), flag("ready"), mesh.Clients(rapid.IntRange(0, 2).Draw(t, "clients")))
	case 9:
		return mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{database: rapid.SampledFrom([]mesh.EdgePorts{nil, {80: 20000, 81: 0}, {80: 20001, 81: 20000}}).Draw(t, "ports")}}
	case 10:
		return dbVIPs
	}
	return anyUpdate(t)
}

func TestMultiClusterStepsEqualAFreshStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := world.Folded{}.Apply(base()...)
		plan := From(state.Snapshot(), options)
		for range 12 {
			state = state.Apply(rapid.SliceOfN(rapid.Custom(anyMultiClusterUpdate), 2, 5).Draw(t, "updates")...)
			plan = plan.Step(state.Snapshot())
			fresh := From(state.Snapshot(), options)
			for _, id := range append(clients()[:2], edgeID) {
				want, _ := fresh.For(id, Own{})
				got, _ := plan.For(id, Own{})
				if diff := cmp.Diff(content(want), content(got)); diff != "" {
					t.Fatalf("%s: Step is not From: -from +step:\n%s", id, diff)
				}
			}
		}
	})
}

func TestEdgeListensOnlyForExportsThatAcceptIt(t *testing.T) {
	ports := mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{database: {80: 20000, 81: 0}}}
	for clients, want := range map[mesh.Clients]int{mesh.AllClients: 1, mesh.SidecarClients: 0} {
		state, _ := From(world.Folded{}.Apply(base()...).Apply(remoteDatabase(false, true, clients), ports).Snapshot(), options).For(edgeID, Own{})
		got := 0
		for r := range state.All(xds.ListenerType) {
			if strings.HasPrefix(r.Name, "edge_") {
				got++
			}
		}
		if got != want {
			t.Errorf("clients %d: the edge has %d listeners for imports, want %d", clients, got, want)
		}
	}
}

func TestUnreadyHeadlessPodLeavesDNSAndKeepsItsListener(t *testing.T) {
	for ready, want := range map[bool][]string{true: {"240.241.0.2"}, false: nil} {
		state, _ := From(world.Folded{}.Apply(base()...).Apply(remoteDatabase(true, ready, mesh.AllClients), dbVIPs).Snapshot(), options).For(clients()[1], Own{})
		var table workloadpb.NameTable
		r, _ := state.Get(xds.NameTableType, string(database.ClusterSetHost()))
		if err := r.Body.UnmarshalTo(&table); err != nil || len(table.Records) != 1 || !cmp.Equal(table.Records[0].Addresses, want) {
			t.Errorf("ready %t: the name table is %v (%v), want the addresses %q", ready, &table, err, want)
		}
		if _, ok := state.Get(xds.ListenerType, "240.241.0.2_8080"); !ok {
			t.Errorf("ready %t: the pod's target port has no listener", ready)
		}
	}
}
