package build

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

func demandOf(keys ...string) *Demand {
	d := &Demand{Keys: map[string]bool{}}
	for _, key := range keys {
		d.Keys[key] = true
	}
	return d
}

// everyKey returns the hosts and addresses of a plan, and some that it lacks.
func everyKey(p Plan) []string {
	keys := []string{"none.shop.svc.cluster.local", "10.96.0.8", "240.240.115.10", "a.shop.svc.cluster.local"}
	for host := range p.hosts.Keys() {
		keys = append(keys, string(host))
	}
	for address := range p.index.owners.VIPs.Keys() {
		keys = append(keys, address.String())
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func answerOf(t rapid.TB, s xds.State, key string) *workloadpb.OnDemand {
	r, ok := s.Get(xds.OnDemandType, key)
	answer := &workloadpb.OnDemand{}
	if !ok || r.Body.UnmarshalTo(answer) != nil {
		t.Fatalf("no answer for %s", key)
	}
	return answer
}

// checkSelection compares what a sidecar gets on demand with all that it may see.
func checkSelection(t *rapid.T, plan Plan, id mesh.ProxyID, got xds.State, s Selection) {
	all, _ := plan.For(id, Own{})
	for _, typeURL := range xds.Types {
		for r := range got.All(typeURL) {
			viaAgent := strings.HasPrefix(r.Name, xds.OnDemandCluster) || strings.HasPrefix(r.Name, hostload.Routes)
			if whole, _ := all.Get(typeURL, r.Name); whole.Version != r.Version && r.Name != translate.OutboundListener && !viaAgent {
				t.Fatalf("%s: %s %s differs from what the sidecar may see", id, typeURL, r.Name)
			}
		}
	}
	checkMembers(t, all, got)
	// Whatever a selected resource refers to is selected too.
	for _, typeURL := range []string{xds.ClusterType, xds.EndpointType, xds.RouteType, xds.SecretType} {
		for missing := range all.All(typeURL) {
			if _, has := got.Get(typeURL, missing.Name); has {
				continue
			}
			encoded := append([]byte{byte(len(missing.Name))}, missing.Name...)
			for _, from := range []string{xds.ListenerType, xds.RouteType, xds.ClusterType} {
				for r := range got.All(from) {
					if bytes.Contains(r.Body.Value, encoded) {
						t.Fatalf("%s: %s %s names %s %s, which is not selected", id, from, r.Name, typeURL, missing.Name)
					}
				}
			}
		}
	}
	// A connection to a listener that is missing reaches the agent, and its address loads the listener.
	for r := range all.All(xds.ListenerType) {
		if _, has := got.Get(xds.ListenerType, r.Name); has || strings.HasPrefix(r.Name, translate.EgressName("")) {
			continue
		}
		text, _, _ := strings.Cut(r.Name, "_")
		address := netip.MustParseAddr(text)
		covers := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(address) }
		if !slices.ContainsFunc(answerOf(t, got, xds.OnDemandIndex).Index.Ranges, covers) || slices.Contains(s.except, address) {
			t.Fatalf("%s: a connection to %s would bypass the agent", id, r.Name)
		}
		loaded, _ := plan.Select(id, demandOf(text), Selection{})
		if _, has := loaded.Get(xds.ListenerType, r.Name); !has || !slices.Contains(answerOf(t, loaded, text).Listeners, r.Name) {
			t.Fatalf("%s: requesting %s does not load listener %s", id, text, r.Name)
		}
	}
	// So does a DNS query for a name that is missing.
	for r := range all.All(xds.NameTableType) {
		if _, has := got.Get(xds.NameTableType, r.Name); has {
			continue
		}
		_, domain, _ := strings.Cut(r.Name, ".")
		loaded, _ := plan.Select(id, demandOf(r.Name), Selection{})
		if !slices.Contains(answerOf(t, got, xds.OnDemandIndex).Index.Domains, domain) || answerOf(t, loaded, r.Name).GetNames().GetAddresses()[r.Name] == "" {
			t.Fatalf("%s: name %s cannot be resolved", id, r.Name)
		}
	}
}

// TestSelectionIsCompleteAndIncremental changes the mesh and the demand at random.
func TestSelectionIsCompleteAndIncremental(t *testing.T) {
	for name, mix := range map[string]struct {
		base   func(*rapid.T) []mesh.Update
		update func(*rapid.T) mesh.Update
	}{
		"services": {func(t *rapid.T) []mesh.Update {
			return append(base(), rapid.SliceOfN(rapid.Custom(anyUpdate), 20, 40).Draw(t, "start")...)
		}, anyUpdate},
		"tenants": {func(t *rapid.T) []mesh.Update { return shopBase(t) }, func(t *rapid.T) mesh.Update { return anyTenantChange(t) }},
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			state := world.Folded{}.Apply(mix.base(t)...)
			plan, demand, had := From(state.Snapshot(), options), demandOf(), map[mesh.ProxyID]Selection{}
			for range rapid.IntRange(1, 10).Draw(t, "steps") {
				state = state.Apply(mix.update(t))
				plan = plan.Step(state.Snapshot())
				if rapid.IntRange(0, 2).Draw(t, "request") == 0 {
					demand = demandOf(rapid.SliceOfN(rapid.SampledFrom(everyKey(plan)), 0, 4).Draw(t, "keys")...)
					demand.Guarded = rapid.Bool().Draw(t, "guarded")
				}
				fresh := From(state.Snapshot(), options)
				for _, id := range clients() {
					want, _ := fresh.Select(id, demand, Selection{})
					got, s := plan.Select(id, demand, had[id])
					if a, b := content(want), content(withoutRetained(t, got, want)); !maps.Equal(a, b) {
						t.Fatalf("%s: -fresh +incremental:\n%s", id, cmp.Diff(a, b))
					}
					if had[id] = s; id.Kind == mesh.Sidecar {
						checkSelection(t, plan, id, got, s)
					}
				}
			}
		}))
	}
}

func TestSelectionFollowsSettings(t *testing.T) {
	const shop, bank = "a.shop.svc.cluster.local", "b.bank.svc.cluster.local"
	sidecar := func(hosts string) mesh.Update {
		return stored(t, "Sidecar", "shop/default", 1, "{egress: [{hosts: "+hosts+"}]}")
	}
	for _, c := range []struct {
		why      string
		update   mesh.Update
		keys     []string
		want     []string // hosts with a listener
		clusters []string // hosts with only an Envoy cluster
	}{
		{"nothing is used", nil, nil, nil, nil},
		{"by name", nil, []string{shop}, []string{shop}, nil},
		{"by address", nil, []string{"10.96.0.2"}, []string{bank}, nil},
		{"a route's target needs no listener", stored(t, "VirtualService", "shop/a", 1, "{hosts: [a], http: [{route: [{destination: {host: "+bank+"}}]}]}"), []string{shop}, []string{shop}, []string{bank}},
		{"a Sidecar preloads its hosts and hides others", sidecar("[./*]"), []string{bank}, []string{shop}, nil},
		{"*/* preloads nothing", sidecar("['*/*']"), nil, nil, nil},
		{"a host beside */* is preloaded", sidecar("['*/*', bank/" + bank + "]"), nil, []string{bank}, nil},
		{"exportTo hides a requested host", stored(t, "MeshSettings", "isthmus-system/default", 1, "{defaultServiceExportTo: [.]}"), []string{shop, bank, "10.96.0.2"}, []string{shop}, nil},
	} {
		updates := base()
		for i, name := range []string{"shop/a", "bank/b"} {
			service := stored(t, "Service", name, 1, "{selector: {app: x}, ports: [{name: http, port: 80}]}")
			service.Value.(*mesh.Service).Address = netip.AddrFrom4([4]byte{10, 96, 0, byte(i + 1)})
			updates = append(updates, service)
		}
		if c.update != nil {
			updates = append(updates, c.update)
		}
		state, _ := From(world.Folded{}.Apply(updates...).Snapshot(), options).Select(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}, demandOf(c.keys...), Selection{})
		var listeners, clusters []string
		for i, host := range []string{shop, bank} {
			if _, ok := state.Get(xds.ListenerType, fmt.Sprintf("10.96.0.%d_80", i+1)); ok {
				listeners = append(listeners, host)
			} else if _, ok := state.Get(xds.ClusterType, translate.ClusterName(80, "", mesh.Host(host))); ok {
				clusters = append(clusters, host)
			}
		}
		if !slices.Equal(listeners, c.want) || !slices.Equal(clusters, c.clusters) {
			t.Errorf("%s: listeners for %v and clusters for %v, want %v and %v", c.why, listeners, clusters, c.want, c.clusters)
		}
	}
}

func TestCoverRanges(t *testing.T) {
	for addresses, want := range map[string]string{
		"":                             "[240.240.0.0/12]",
		"240.240.1.1 10.96.0.1":        "[10.96.0.1/32 240.240.0.0/12]",
		"10.0.0.1 10.0.0.200":          "[10.0.0.0/24 240.240.0.0/12]",
		"10.4.0.1 10.4.15.9 10.8.0.10": "[10.4.0.0/20 10.8.0.10/32 240.240.0.0/12]",
	} {
		owners := map[netip.Addr]*[]mesh.Host{}
		for _, text := range strings.Fields(addresses) {
			owners[netip.MustParseAddr(text)] = &[]mesh.Host{"a"}
		}
		if got := fmt.Sprint(coverRanges(immutable.From(owners).Keys())); got != want {
			t.Errorf("%q: got %s, want %s", addresses, got, want)
		}
	}
}
