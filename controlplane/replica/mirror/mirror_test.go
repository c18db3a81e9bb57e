package mirror

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// folded is a platform.State without a goroutine.
type folded struct{ world.Folded }

func (*folded) Watch(context.Context) <-chan struct{} { return nil }

func (f *folded) Send(_ context.Context, updates ...mesh.Update) error {
	f.Folded = f.Apply(updates...)
	return nil
}

type fataler interface{ Fatal(...any) }

// pair is a leader and a follower.
type pair struct {
	t        fataler
	leader   folded
	follower *State
	sent     *world.Snapshot // nil before a stream's first message
}

func newPair(t fataler) *pair {
	p := &pair{t: t, follower: New(&folded{})}
	p.lead(trustOf("west", "north"))
	for _, source := range mesh.Sources {
		p.lead(mesh.Synced{Source: source})
	}
	return p
}

func (p *pair) lead(updates ...mesh.Update) { p.leader.Folded = p.leader.Apply(updates...) }

func (p *pair) send(updates ...mesh.Update) {
	if err := p.follower.Send(context.Background(), updates...); err != nil {
		p.t.Fatal(err)
	}
}

// sync sends the leader's changes and returns them.
func (p *pair) sync() []Change {
	old, complete := p.sent, p.sent == nil
	if complete {
		old = &world.Snapshot{}
	}
	p.sent = p.leader.Snapshot()
	changes, err := Diff(old, p.sent, false)
	if err == nil {
		err = p.follower.Apply(context.Background(), changes, complete)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return changes
}

func trustOf(others ...mesh.ClusterName) mesh.SetTrust {
	t := &mesh.Trust{Federation: "fed.test", Self: "east", AnchorPEM: []byte("anchor"), Roots: []mesh.RootID{{1}}}
	for _, name := range append([]mesh.ClusterName{"east"}, others...) {
		t.Members = append(t.Members, mesh.Member{Name: name, Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.1:15443")}}})
	}
	return mesh.SetTrust{Trust: t}
}

var ports = []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}

func exported(cluster mesh.ClusterName, name string, healthy uint32, rules bool) *mesh.ExportedService {
	s := &mesh.ExportedService{
		Name: mesh.ServiceName{Namespace: "shop", Name: name}, Ports: ports, Identities: []string{"shop/a"}, Served: true, Traits: &mesh.Traits{},
		Slots: []mesh.Slot{{Generation: 1, Healthy: healthy, Total: 1}},
	}
	if rules {
		s.VirtualServices = [][]byte{fmt.Appendf(nil, `{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"v","namespace":"shop"},
			"spec":{"hosts":[%q],"http":[{"timeout":"3s","route":[{"destination":{"host":%[1]q}}]}]}}`, name)}
		s.Producer = config.Producer(cluster, s)
	}
	return s
}

func catalogue(cluster mesh.ClusterName, sequence uint64, services ...*mesh.ExportedService) mesh.SetRemote {
	c := &mesh.Catalogue{Cluster: cluster, Version: mesh.CatalogueVersion{Sequence: sequence}, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	for _, s := range services {
		c.Services[s.Name] = s
	}
	return mesh.SetRemote{Cluster: cluster, Catalogue: c}
}

var (
	anyName     = rapid.SampledFrom([]string{"a", "b"})
	anyWorkload = rapid.Map(rapid.SampledFrom([]string{"w1", "w2", "ingress"}), func(name string) mesh.WorkloadName { return mesh.WorkloadName{Namespace: "shop", Name: name} })
)

func anyRegistryUpdate(t *rapid.T) mesh.Update {
	name, workload := anyName.Draw(t, "service"), anyWorkload.Draw(t, "workload")
	object := mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: name}
	switch rapid.IntRange(0, 4).Draw(t, "kind") {
	case 0:
		return mesh.SetObject{Name: object, Value: &mesh.Service{Name: mesh.ServiceName{Namespace: "shop", Name: name}, Selector: map[string]string{"app": name}, Ports: ports}}
	case 1:
		object.Kind = config.KindServiceExport
		return mesh.SetObject{Name: object, Value: &mesh.Export{}}
	case 2:
		return mesh.DeleteWorkload{Name: workload}
	}
	return mesh.SetWorkload{Workload: &mesh.Workload{
		Name: workload, Labels: map[string]string{"app": name}, ServiceAccount: "a", Ingress: workload.Name == "ingress", Ready: rapid.Bool().Draw(t, "ready"),
		Address: netip.AddrFrom4([4]byte{10, 0, workload.Name[1], rapid.ByteRange(1, 2).Draw(t, "address")}),
	}}
}

func maybe[V any](t *rapid.T, v V) *V {
	if rapid.IntRange(0, 2).Draw(t, "withdraw") == 0 {
		return nil
	}
	return &v
}

func anyLeaderUpdate(t *rapid.T) mesh.Update {
	name, workload := anyName.Draw(t, "name"), anyWorkload.Draw(t, "workload")
	service, n := mesh.ServiceName{Namespace: "shop", Name: name}, rapid.Uint32Range(0, 1).Draw(t, "number")
	credential := mesh.Credential{Name: mesh.CredentialName{Namespace: "shop", Name: name}, Key: []byte{byte(n)}, NotAfter: time.Unix(1<<31, 0).UTC()}
	switch rapid.IntRange(0, 10).Draw(t, "kind") {
	case 10:
		return mesh.SetDrained{Drained: n > 0}
	case 0:
		return rapid.SampledFrom([]mesh.SetTrust{trustOf("west"), trustOf("west", "north"), {}}).Draw(t, "trust")
	case 1:
		vip := orZero(maybe(t, netip.AddrFrom4([4]byte{240, 240, name[0], byte(n)})))
		return mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{service.ClusterSetHost(): vip}}
	case 2:
		return mesh.SetSlots{Service: service, Slots: orZero(maybe(t, mesh.Placement{Served: true, Slots: []mesh.SlotPods{{Slot: mesh.Slot{Generation: n}, Pods: []mesh.WorkloadName{workload}}}}))}
	case 3:
		return mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{service: orZero(maybe(t, mesh.EdgePorts{80: 20000 + n}))}}
	case 4:
		return mesh.SetKeys{At: name, Keys: maybe(t, mesh.Keys{Set: fmt.Sprint(n)})}
	case 5:
		return mesh.SetCredential{Name: credential.Name, Credential: maybe(t, credential)}
	case 6:
		return mesh.SetSecret{Reader: workload, Name: name, State: maybe(t, mesh.SecretState{Credential: &credential})}
	case 7:
		return mesh.SetHealth{Name: workload, Ready: n > 0, Down: orZero(maybe(t, []uint32{8080}))}
	}
	cluster := rapid.SampledFrom([]mesh.ClusterName{"west", "north"}).Draw(t, "cluster")
	u := catalogue(cluster, 1, exported(cluster, name, n, rapid.Bool().Draw(t, "rules")), exported(cluster, anyName.Draw(t, "other"), 1, false))
	u.Catalogue.Lost = rapid.Bool().Draw(t, "lost")
	u.Catalogue.GatewayUp, u.Catalogue.Drained = rapid.Bool().Draw(t, "gateway"), rapid.Bool().Draw(t, "drained")
	u.Catalogue.LatencyBand = rapid.Uint8Range(0, 2).Draw(t, "band")
	u.Catalogue = maybe(t, *u.Catalogue)
	return u
}

// served returns the version of every resource of some proxies. Lingering servers are omitted, because each replica times them itself.
func served(s *world.Snapshot) map[string]string {
	settled := *s
	settled.Lingering = world.Snapshot{}.Lingering
	plan, out := build.From(&settled, translate.Options{Federation: "192.0.2.1:15013"}), map[string]string{}
	for _, id := range []mesh.ProxyID{{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}, {Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}} {
		state, _ := plan.For(id, build.Own{})
		for _, typeURL := range state.Types() {
			for r := range state.All(typeURL) {
				out[fmt.Sprint(id, typeURL, r.Name)] = r.Version
			}
		}
	}
	return out
}

// The follower's registry lags behind the leader's by any amount, and its stream breaks at any time.
func TestFollowerConvergesOnTheLeadersState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, lagging := newPair(t), []mesh.Update{mesh.Synced{Source: mesh.SourceRegistry}}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch step := rapid.IntRange(0, 9).Draw(t, "step"); {
			case step < 3:
				u := anyRegistryUpdate(t)
				p.lead(u)
				lagging = append(lagging, u)
			case step < 6:
				p.lead(anyLeaderUpdate(t))
			case step == 6 && len(lagging) > 0:
				p.send(lagging[0])
				lagging = lagging[1:]
			case step == 7:
				p.sent = nil
			default:
				p.sync()
			}
		}
		registryFirst := rapid.IntRange(0, len(lagging)).Draw(t, "order")
		p.send(lagging[:registryFirst]...)
		p.sync()
		p.send(lagging[registryFirst:]...)
		want, got := p.leader.Snapshot(), p.follower.Snapshot()
		if !got.Ready || !maps.Equal(served(want), served(got)) {
			t.Errorf("ready: %v; proxies get\n%v\nwant\n%v", got.Ready, served(got), served(want))
		}
		if w, g := inputs(want), inputs(got); !reflect.DeepEqual(w, g) {
			t.Errorf("got\n%+v\nwant\n%+v", g, w)
		}
	})
}

func inputs(s *world.Snapshot) []any {
	return []any{
		s.Trust, s.Identity, s.Drained, maps.Collect(s.VIPs.All()), maps.Collect(s.Placements.All()), maps.Collect(s.EdgePorts.All()), maps.Collect(s.Keys.All()),
		maps.Collect(s.Credentials.All()), maps.Collect(s.Workloads.All()), maps.Collect(s.Remote.All()),
		maps.Collect(s.SecretsOf(mesh.WorkloadName{Namespace: "shop", Name: "ingress"}).All()),
	}
}

func TestOnlyChangedImportsAreSent(t *testing.T) {
	p, same := newPair(t), exported("west", "a", 1, true)
	p.lead(catalogue("west", 1, same, exported("west", "b", 1, true)))
	p.sync()
	name := mesh.ServiceName{Namespace: "shop", Name: "b"}
	compiled := p.follower.Snapshot().Remote.At("west").Services[name].Producer
	p.lead(catalogue("west", 2, same, exported("west", "b", 0, true)))
	if changes := p.sync(); len(changes) != 2 {
		t.Errorf("got %d changes, want a header and one service", len(changes))
	}
	if got := p.follower.Snapshot().Remote.At("west").Services[name]; got.Slots[0].Healthy != 0 || compiled == nil || got.Producer != compiled {
		t.Errorf("got %+v, want the new health and the rules that were already compiled", got)
	}
}

func TestNewLeaderKeepsItsNewerCatalogue(t *testing.T) {
	p := newPair(t)
	p.lead(catalogue("west", 5, exported("west", "a", 1, false)))
	p.sync()
	p.follower.Promote()
	lost := catalogue("west", 3)
	lost.Catalogue.Lost = true
	for _, step := range []struct {
		update mesh.SetRemote
		want   uint64
	}{{catalogue("west", 3), 5}, {lost, 3}, {catalogue("west", 4), 4}} {
		p.send(step.update)
		if got := p.follower.Snapshot().Remote.At("west").Version.Sequence; got != step.want {
			t.Errorf("after %+v: got sequence %d, want %d", step.update.Catalogue, got, step.want)
		}
	}
}

func TestKindsOfLaterReleasesAreIgnored(t *testing.T) {
	changes := []Change{{Entry{"future", "1"}, []byte("{}")}, {Entry{kindKeys, `"a"`}, []byte(`{"Set":"x","Future":1}`)}}
	s := New(&folded{})
	if err := s.Apply(t.Context(), changes, true); err != nil || s.Snapshot().Keys.At("a") == nil {
		t.Errorf("got %v and %d keys, want the known entry", err, s.Snapshot().Keys.Len())
	}
}
