package build

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

// reserving is a cluster whose sidecars keep reserves.
type reserving struct {
	world    world.Folded
	plan     Plan
	reserves Reserves
	now      time.Time
	held     map[mesh.ProxyID]xds.State
}

func newReserving(updates ...mesh.Update) *reserving {
	r := &reserving{plan: New(options).WithAllHosts(false), now: time.Unix(1, 0), held: map[mesh.ProxyID]xds.State{}}
	r.after(0, updates...)
	return r
}

// after lets time pass, applies updates, and returns the number of shards that sidecars are sent.
func (r *reserving) after(d time.Duration, updates ...mesh.Update) (sent int) {
	r.now, r.world = r.now.Add(d), r.world.Apply(updates...)
	r.plan = r.plan.Step(r.world.Snapshot())
	sidecars := map[mesh.ProxyID]bool{}
	for _, id := range clients() {
		if id.Kind == mesh.Sidecar && r.plan.seen.Workloads.At(id.Workload()) != nil {
			sidecars[id] = r.held[id].Empty()
		} else {
			delete(r.held, id)
		}
	}
	r.reserves.Advance(r.plan, r.now, sidecars, func(id mesh.ProxyID, state xds.State) {
		changed, removed := xds.Diff(r.held[id], state, xds.OnDemandType)
		r.held[id], sent = state, sent+len(changed)+len(removed)
	})
	return sent
}

// check compares each host in each reserve with a live load.
func (r *reserving) check(t rapid.TB) {
	for id, held := range r.held {
		idle, _ := r.plan.WithAllHosts(true).Step(r.plan.seen).Select(id, demandOf(), NewSelection(feature.Reserve))
		for host := range r.plan.hosts.Keys() {
			live, s := r.plan.Select(id, demandOf(string(host)), NewSelection(feature.Reserve))
			if !s.OnDemand() {
				continue
			}
			got, want := content(idle), content(live)
			maps.Copy(got, reservedContent(t, held, host))
			if answerOf(t, live, string(host)).Host == "" {
				got[xds.OnDemandType+" "+string(host)] = noHost.Version
			}
			if !maps.Equal(got, want) {
				t.Fatalf("%s loads %s: -live +reserve:\n%s", id, host, cmp.Diff(want, got))
			}
		}
	}
}

func reservedContent(t rapid.TB, held xds.State, host mesh.Host) map[string]string {
	out := map[string]string{}
	for shard := range held.All(xds.OnDemandType) {
		var m workloadpb.OnDemand
		if err := shard.Body.UnmarshalTo(&m); err != nil {
			t.Fatal(err)
		}
		hosts, err := hostload.FindInReserve(m.Reserve, map[string]bool{string(host): true})
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range hosts {
			for _, r := range h.Resources {
				out[r.Body.TypeUrl+" "+r.Name] = xds.Encoded(r.Name, r.Body.MessageName(), r.Body.Value).Version
			}
		}
	}
	delete(out, xds.ListenerType+" "+xds.LoadedListener) // the agent merges it
	return out
}

func TestReserveEqualsLiveLoadWithinFiveMinutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newReserving(append(base(), rapid.SliceOfN(rapid.Custom(anyUpdate), 20, 40).Draw(t, "start")...)...)
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			r.after(time.Duration(rapid.IntRange(0, 1).Draw(t, "seconds"))*time.Second, anyUpdate(t))
		}
		r.after(5 * time.Minute)
		r.check(t)
	})
}

func TestReserveFollowsTenantsRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newReserving(shopBase(t)...)
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			r.after(0, anyTenantChange(t))
		}
		r.after(maxNewHostDelay)
		r.check(t)
	})
}

func reservedService(t *testing.T, name, app string) mesh.SetObject {
	s := stored(t, "Service", "shop/"+name, 1, "{selector: {app: "+app+"}, ports: [{name: http, port: 80}]}")
	s.Value.(*mesh.Service).Address = netip.AddrFrom4([4]byte{10, 96, 0, 9})
	return s
}

func TestRestrictionsReachReserveAtOnce(t *testing.T) {
	private := reservedService(t, "target", "x")
	private.Value.(*mesh.Service).ExportTo = []string{"shop"}
	far := &mesh.ExportedService{
		Name: mesh.ServiceName{Namespace: "shop", Name: "far"}, Ports: private.Value.(*mesh.Service).Ports,
		Identities: []string{"shop/far"}, Slots: []mesh.Slot{{Healthy: 1, Total: 1}}, Served: true,
	}
	imported := mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{
		Cluster: "west", Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{far.Name: far},
	}}
	const tls = "host: target.shop.svc.cluster.local, trafficPolicy: {tls: {mode: SIMPLE, sni: other.example}}"
	for name, update := range map[string]mesh.Update{
		"exportTo":            private,
		"default exportTo":    stored(t, "MeshSettings", "isthmus-system/default", 1, "{defaultServiceExportTo: [.]}"),
		"boundary":            stored(t, "MeshSettings", "isthmus-system/default", 1, "{boundary: [cluster/east]}"),
		"eviction":            trust(member("east", "*")),
		"Sidecar":             stored(t, "Sidecar", "bank/default", 1, "{egress: [{hosts: [./*]}]}"),
		"TLS":                 stored(t, "DestinationRule", "shop/tls", 1, "{"+tls+"}"),
		"TLS for a namespace": stored(t, "DestinationRule", "bank/tls", 1, "{"+tls+"}"),
		"TLS for a workload":  stored(t, "DestinationRule", "shop/tls", 1, "{workloadSelector: {matchLabels: {app: x}}, "+tls+"}"),
	} {
		t.Run(name, func(t *testing.T) {
			route := stored(t, "VirtualService", "shop/web", 1, "{hosts: [web], http: [{route: [{destination: {host: target}}]}]}")
			r := newReserving(append(shopBase(t), reservedService(t, "target", "x"), route, imported)...)
			if r.after(0, update) == 0 {
				t.Error("no reserve has changed")
			}
			r.check(t)
		})
	}
}

func TestPodChurnIsSentToReservesOnce(t *testing.T) {
	r := newReserving(append(shopBase(t), reservedService(t, "busy", "busy"))...)
	for i := range 20 {
		pod := mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("busy", i)}, Labels: map[string]string{"app": "busy"},
			ServiceAccount: fmt.Sprint("a", i), Ready: true, Address: netip.AddrFrom4([4]byte{10, 7, 0, byte(i + 1)}),
		}}
		if sent := r.after(time.Millisecond, pod); sent != 0 {
			t.Fatalf("pod %d has changed %d shards", i, sent)
		}
	}
	if sent := r.after(maxEndpointDelay); sent != len(r.held) {
		t.Errorf("%d sidecars got %d shards, want one each", len(r.held), sent)
	}
	r.check(t)
}

func emptyServices(n int) (services []mesh.Update) {
	for i := range n {
		name := mesh.ServiceName{Namespace: "many", Name: fmt.Sprint("s", i)}
		object := mesh.ObjectName{Kind: "Service", Namespace: name.Namespace, Name: name.Name}
		services = append(services, mesh.SetObject{Name: object, Value: &mesh.Service{Name: name}})
	}
	return services
}

func TestLargeClusterHasNoReserve(t *testing.T) {
	r := newReserving(shopBase(t)...)
	r.after(0, emptyServices(hostload.MaxReserveHosts)...)
	for id, held := range r.held {
		if !held.Empty() {
			t.Errorf("%s still has a reserve", id)
		}
	}
}

func TestNewSidecarEndsPlaintextInReserveAtOnce(t *testing.T) {
	pod := func(i byte, bare bool) mesh.Update {
		return mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("machine", i)}, Labels: map[string]string{"app": "x"},
			ServiceAccount: "default", Ready: true, Bare: bare, Address: netip.AddrFrom4([4]byte{10, 7, 0, i}),
		}}
	}
	r := newReserving(append(shopBase(t), pod(1, true), pod(2, true))...)
	r.after(0, pod(1, false))
	r.check(t)
}
