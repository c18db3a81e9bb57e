package build

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// podKind is what a server name must keep leading to.
type podKind struct {
	account, version, zone string
	bare                   bool
}

// rollingExporter is a cluster that exports the headless service db. It remembers every slot name that it has published.
type rollingExporter struct {
	t         rapid.TB
	limit     int
	state     world.Folded
	plan      Plan
	stored    []mesh.SlotPods
	pods      []*mesh.Workload
	kinds     map[string]podKind // by address, of all pods so far
	published map[string]podKind // by server name
}

const standInEdge = "10.9.9.9"

func newRollingExporter(t rapid.TB, limit int) *rollingExporter {
	e := &rollingExporter{t: t, limit: limit, plan: New(options), kinds: map[string]podKind{}, published: map[string]podKind{}}
	service := &mesh.Service{Name: database, Selector: map[string]string{"app": "db"}, Ports: dbPorts[:1], Listed: true, Headless: true}
	e.state = e.state.Apply(base()...).Apply(
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "db"}, Value: service},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "ServiceExport", Namespace: "shop", Name: "db"}, Value: &mesh.Export{}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: edgeID.Workload(), Address: netip.MustParseAddr(standInEdge), Edge: true, Ready: true}})
	return e
}

// start adds a pod, which is not ready at first.
func (e *rollingExporter) start(k podKind) {
	n := len(e.kinds) + 1
	w := mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("db-", n)}, Address: netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)}),
		Labels: map[string]string{"app": "db", "version": k.version}, ServiceAccount: k.account, Zone: k.zone, Bare: k.bare, Ready: true,
	}
	listed := new(w)
	e.pods, e.kinds[w.Address.String()], listed.Ready = append(e.pods, listed), k, false
	e.change(mesh.SetWorkload{Workload: &w})
	listed.Ready = true
	e.change()
}

// stop removes a pod, which first loses its readiness.
func (e *rollingExporter) stop(i int) {
	w := e.pods[i]
	w.Ready = false
	e.change()
	e.pods = slices.Delete(e.pods, i, i+1)
	e.change(mesh.DeleteWorkload{Name: w.Name})
	if got := e.reached(mesh.PodSNI(w.Name.Name, 80, database.ClusterSetHost())); len(got) > 0 {
		e.t.Fatalf("the name of the deleted pod %s leads to %v", w.Name, got)
	}
	fresh := From(e.state.Snapshot(), options)
	for _, id := range []mesh.ProxyID{clients()[0], edgeID} {
		want, _ := fresh.For(id, Own{})
		if got, _ := e.plan.For(id, Own{}); !maps.Equal(content(want), content(got)) {
			e.t.Fatalf("%s: Step is not From: -from +step:\n%s", id, cmp.Diff(content(want), content(got)))
		}
	}
}

// change checks the gateway before and after the slots follow. They pass through JSON, as at a restart.
func (e *rollingExporter) change(updates ...mesh.Update) {
	listed := mesh.SetEndpoints{Service: database}
	for _, w := range e.pods {
		listed.Endpoints = append(listed.Endpoints, mesh.Listed{
			Workload: w.Name, Address: w.Address, Hostname: w.Name.Name, Zone: w.Zone, Ready: w.Ready, Ports: map[string]uint32{"http": 8080},
		})
	}
	e.applyAndCheck(append(updates, listed)...)
	place := func() []mesh.SlotPods {
		zonal := []mesh.Subset{{Labels: map[string]string{mesh.LabelZone: "z1"}}}
		return allocate.ClaimedSlots(e.stored, e.state.Snapshot().Backends.At(database).Callable(), zonal, 1, e.limit)
	}
	text, err := json.Marshal(place())
	e.must(err)
	e.stored = nil
	e.must(json.Unmarshal(text, &e.stored))
	if again := place(); !allocate.SamePlaces(e.stored, again) {
		e.t.Fatalf("placing again changes the slots:\n%s", cmp.Diff(e.stored, again))
	}
	e.applyAndCheck(mesh.SetSlots{Service: database, Slots: mesh.Placement{Slots: e.stored}})
}

func (e *rollingExporter) must(err error) {
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *rollingExporter) applyAndCheck(updates ...mesh.Update) {
	e.state = e.state.Apply(updates...)
	s := e.state.Snapshot()
	e.plan = e.plan.Step(s)
	ready, served := map[string]bool{}, map[podKind]bool{}
	for _, w := range e.pods {
		var want []string
		if address := w.Address.String(); w.Ready {
			ready[address], served[e.kinds[address]], want = true, true, []string{address}
		}
		if got := e.reached(mesh.PodSNI(w.Name.Name, 80, database.ClusterSetHost())); !slices.Equal(got, want) {
			e.t.Fatalf("the name of pod %s leads to %v, want %v", w.Name, got, want)
		}
	}
	for sni, k := range e.published {
		got := e.reached(sni)
		if len(got) == 0 && served[k] {
			e.t.Fatalf("%s leads nowhere, although a pod of %+v is ready", sni, k)
		}
		for _, address := range got {
			if e.kinds[address] != k || !ready[address] {
				e.t.Fatalf("%s was published for %+v, and leads to %+v (ready: %t)", sni, k, e.kinds[address], ready[address])
			}
		}
	}
	for _, slot := range s.Backends.At(database).Slots {
		publish := func(index, healthy uint32) {
			sni := mesh.SlotSNI(index, 80, "", database.ClusterSetHost())
			if got := e.reached(sni); len(got) != int(healthy) {
				e.t.Fatalf("%s leads to %v, want only its own %d pods", sni, got, healthy)
			}
			e.published[sni] = e.kinds[s.Workloads.At(slot.Pods[0]).Address.String()]
		}
		if slot.Slot.Healthy > 0 {
			publish(slot.Slot.Index, slot.Slot.Healthy)
		}
		for _, part := range slot.Slot.Parts {
			publish(part.Index, 1)
		}
	}
}

// reached follows a server name through the gateway and the edge proxy, and returns the pods' addresses.
func (e *rollingExporter) reached(sni string) []string {
	addresses := func(a *endpointv3.ClusterLoadAssignment) (out []string) {
		for _, group := range a.GetEndpoints() {
			for _, endpoint := range group.LbEndpoints {
				out = append(out, endpoint.GetEndpoint().GetAddress().GetSocketAddress().GetAddress())
			}
		}
		return out
	}
	var assignment endpointv3.ClusterLoadAssignment
	if r, ok := e.plan.gateway.Get(xds.EndpointType, sni); ok {
		e.must(r.Body.UnmarshalTo(&assignment))
	}
	if got := addresses(&assignment); !slices.Equal(got, []string{standInEdge}) {
		return got
	}
	var cluster clusterv3.Cluster
	if r, ok := e.plan.edge.state.Get(xds.ClusterType, sni); ok {
		e.must(r.Body.UnmarshalTo(&cluster))
	}
	return addresses(cluster.LoadAssignment)
}

func TestPublishedSlotsSurviveRolloutsAndScaleDown(t *testing.T) {
	for _, pods := range []int{1, 3, 12} { // 12 share the slots
		for _, bare := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d pods, bare %t", pods, bare), func(t *testing.T) {
				e, k := newRollingExporter(t, 4), podKind{"db", "v1", "z1", bare}
				for range pods {
					e.start(k)
				}
				for range 5 * pods {
					e.start(k)
					e.stop(0)
				}
				if got, most := len(e.published), 2*pods; got > most {
					t.Errorf("five rollouts published %d server names, want at most %d", got, most)
				}
				for range pods - 1 {
					e.stop(0)
				}
			})
		}
	}
}

func TestPublishedSlotsKeepTheirIdentityAndSubset(t *testing.T) {
	kinds := []podKind{
		{"db", "v1", "z1", false}, {"db", "v2", "z1", false}, {"other", "v1", "z1", false}, {"db", "v1", "z2", false}, {"db", "v1", "z1", true},
	}
	rapid.Check(t, func(t *rapid.T) {
		e := newRollingExporter(t, len(kinds))
		for range 20 {
			if len(e.pods) > 0 && rapid.IntRange(0, 2).Draw(t, "action") == 2 {
				e.stop(rapid.IntRange(0, len(e.pods)-1).Draw(t, "pod"))
			} else {
				e.start(rapid.SampledFrom(kinds).Draw(t, "kind"))
			}
		}
	})
}
