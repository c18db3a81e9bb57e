package build

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// restingProxy selects again only when a step concerns it, as a stream does.
type restingProxy struct {
	id        mesh.ProxyID
	demand    *Demand
	state     xds.State
	selection Selection
}

func (r *restingProxy) wake(p Plan) { r.state, r.selection = p.Select(r.id, r.demand, r.selection) }

// advance takes a plan to a snapshot in small steps, and counts the proxies that it wakes.
func advance(p Plan, s *world.Snapshot, proxies []*restingProxy) (next Plan, woken int) {
	for !p.Of(s) || p.Behind() > 0 {
		before := p
		p = p.Advance(s, 2)
		topics, concerns := p.Concerns(before)
		for _, r := range proxies {
			found := slices.ContainsFunc(r.selection.Topics(), func(topic string) bool { return slices.Contains(topics, topic) })
			if found && concerns(r.id, &r.selection) {
				r.wake(p)
				woken++
			}
		}
	}
	return p, woken
}

func TestRestingProxiesEndWithFreshConfiguration(t *testing.T) {
	for name, update := range map[string]func(*rapid.T) mesh.Update{
		"services": anyUpdate, "clusters": anyMultiClusterUpdate, "aliases": anyAliasChange, "global names": anyGlobalChange,
		"tenants": func(t *rapid.T) mesh.Update { return anyTenantChange(t) },
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			start := base()
			if name == "tenants" || name == "aliases" {
				start = shopBase(t)
			}
			state := world.Folded{}.Apply(start...).Apply(rapid.SliceOfN(rapid.Custom(update), 10, 40).Draw(t, "start")...)
			plan := From(state.Snapshot(), options)
			keys := rapid.SliceOfN(rapid.SampledFrom(everyKey(plan)), 0, 3)
			var proxies []*restingProxy
			for _, id := range append(clients()[:6], mesh.ProxyID{Kind: mesh.Edge, Namespace: mesh.SystemNamespace, Instance: "edge"}) {
				r := &restingProxy{id: id}
				if rapid.IntRange(0, 4).Draw(t, "agent") > 0 {
					r.demand = demandOf(append(keys.Draw(t, "keys"), hostload.HeadlessKey, hostload.ShortNamesKey, hostload.Resource)...)
				}
				r.wake(plan)
				proxies = append(proxies, r)
			}
			for range rapid.IntRange(1, 6).Draw(t, "steps") {
				state = state.Apply(update(t))
				plan, _ = advance(plan, state.Snapshot(), proxies)
				fresh := From(state.Snapshot(), options)
				for _, r := range proxies {
					want, _ := fresh.Select(r.id, r.demand, Selection{})
					if a, b := content(want), content(withoutRetained(t, r.state, want)); !maps.Equal(a, b) {
						t.Fatalf("%s: -fresh +resting:\n%s", r.id, cmp.Diff(a, b))
					}
				}
			}
		}))
	}
}

func TestChangeWakesOnlyItsUsers(t *testing.T) {
	service := mesh.ServiceName{Namespace: "ns1", Name: "s1"}
	object := func(kind string) mesh.ObjectName { return mesh.ObjectName{Kind: kind, Namespace: "ns1", Name: "new"} }
	policy, route := object("AuthorizationPolicy"), object("VirtualService")
	for _, services := range []int{10, 100} {
		own := &rule.Scope{Shown: []rule.Pattern{{Namespace: "ns4", Host: "*"}}}
		state := world.Folded{}.Apply(large(services)...).Apply(scope("ns4", "own", own))
		plan := From(state.Snapshot(), options)
		// Each service has one proxy, which calls the next service. Those of ns4 have their whole namespace instead.
		var proxies []*restingProxy
		for i := range services {
			id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: fmt.Sprintf("ns%d", i%5), Instance: fmt.Sprintf("s%d-0", i)}
			proxies = append(proxies, &restingProxy{id: id, demand: demandOf(fmt.Sprintf("s%d.ns%d.svc.cluster.local", i+1, (i+1)%5))})
		}
		for _, r := range proxies {
			r.wake(plan)
		}
		for _, c := range []struct {
			why    string
			update mesh.Update
			want   int
		}{
			{"a pod that no proxy calls", mesh.SetHealth{Name: mesh.WorkloadName{Namespace: "ns0", Name: "s0-4"}}, 0},
			{"a pod that one calls", mesh.SetHealth{Name: mesh.WorkloadName{Namespace: "ns1", Name: "s1-4"}}, 1},
			{"a policy: its server", mesh.SetObject{Name: policy, Value: &rule.Object{Name: policy, Access: &rule.Access{
				Origin: rule.Origin{Object: policy}, Labels: map[string]string{"app": "s1"}, Effect: rule.Admit,
			}}}, 1},
			{"a route: its client and its server", mesh.SetObject{Name: route, Value: &rule.Object{Name: route, Traffic: &rule.Traffic{
				Origin: rule.Origin{Object: route}, Hosts: []mesh.Host{service.LocalHost()}, HTTP: httpTo(rule.Target{Host: service.LocalHost()}),
			}}}, 2},
			{"a new Service", mesh.SetObject{Name: object("Service"), Value: &mesh.Service{
				Name: mesh.ServiceName{Namespace: "ns1", Name: "new"}, Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}},
			}}, 0},
			{"its address", mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{"new.ns1.svc.cluster.local": netip.MustParseAddr("240.250.0.1")}}, 0},
			{"a deleted pod: its proxy and its client", mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: "ns1", Name: "s1-0"}}, 2},
			{"a setting", settings(&rule.Mesh{Closed: true}), -1},
		} {
			var woken int
			state = state.Apply(c.update)
			if plan, woken = advance(plan, state.Snapshot(), proxies); c.want >= 0 && woken != c.want || c.want < 0 && woken < len(proxies) {
				t.Errorf("%s, among %d proxies: %d woken, want %d (-1: all)", c.why, services, woken, c.want)
			}
		}
	}
}

// A field that is in no list is safe, but each of its changes costs as much as the whole mesh.
func TestEveryFieldOfSnapshotIsClassified(t *testing.T) {
	everyHost := []string{"Mesh", "Ready", "Scopes"}
	wakeAll := []string{"Credentials", "Dialled", "Drained", "Entries", "GatewayAccounts", "Identity", "Reports", "Secrets", "Trust"}
	var fields []string
	for f := range reflect.TypeFor[world.Snapshot]().Fields() {
		fields = append(fields, f.Name)
	}
	slices.Sort(fields)
	for file, listed := range map[string][]string{
		"tracking.go": slices.Concat(everyHost, markedByKey, unreadByHosts),
		"changes.go":  slices.Concat(everyHost, wakeAll, quietInSnapshot, []string{"Access", "Serving", "Workloads"}),
	} {
		if diff := cmp.Diff(fields, slices.Sorted(slices.Values(listed))); diff != "" {
			t.Errorf("list a field that changes rarely in this test, and follow or exempt any other in %s: -fields +listed\n%s", file, diff)
		}
	}
}

// A host is the same without the fields that it is said not to read.
func TestHostsReadNoExemptedField(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		whole := world.Folded{}.Apply(base()...).Apply(rapid.SliceOfN(rapid.Custom(anyUpdate), 20, 40).Draw(t, "updates")...).Snapshot()
		blanked := *whole
		for _, field := range unreadByHosts {
			reflect.ValueOf(&blanked).Elem().FieldByName(field).SetZero()
		}
		for name, b := range New(options).WithAllHosts(false).Step(whole).hosts.All() {
			if !reflect.DeepEqual(b.host, AnyHost(&blanked, name)) {
				t.Fatalf("%s depends on a field of unreadByHosts", name)
			}
		}
	})
}
