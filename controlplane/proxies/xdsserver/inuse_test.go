package xdsserver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/stream"
)

const hostA, hostB = "a.shop.svc.cluster.local", "b.shop.svc.cluster.local"

// publishServices makes a snapshot with hostA and hostB.
func (p *plane) publishServices() {
	trust := &mesh.Trust{Self: "east", Federation: "demo.isthmus.internal", AnchorPEM: []byte("1 ")}
	updates := []mesh.Update{mesh.SetTrust{Trust: trust}}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	for i, name := range []string{"a", "b"} {
		object := mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: name}
		updates = append(updates, mesh.SetObject{Name: object, Value: &mesh.Service{
			Name: mesh.ServiceName{Namespace: "shop", Name: name}, Selector: map[string]string{"app": name},
			Address: netip.AddrFrom4([4]byte{10, 96, 0, byte(i + 1)}), Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}},
		}})
	}
	p.snapshot.Store(world.Folded{}.Apply(updates...).Snapshot())
	p.changed.Ring()
}

// receive acknowledges the next response, and returns the names of its resources.
func (p *plane) receive(client clientStream) (names []string) {
	p.t.Helper()
	m, err := client.Recv()
	if err != nil {
		p.t.Fatal(err)
	}
	r := stream.Response(m)
	p.say(client, xds.Request{TypeURL: r.TypeURL, Nonce: r.Nonce})
	for _, resource := range r.Resources {
		names = append(names, resource.Name)
	}
	return names
}

func (p *plane) awaitInUse(s *Server, wantAll bool, want ...mesh.Host) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for range s.WatchInUse(ctx) {
		if hosts, all := s.InUse(); all == wantAll && slices.Equal(slices.Sorted(maps.Keys(hosts)), want) {
			return
		}
	}
	hosts, all := s.InUse()
	p.t.Fatalf("in use: %v, all: %t; want %v, %t", hosts, all, want, wantAll)
}

func TestHoldDelaysFirstLoad(t *testing.T) {
	var fresh atomic.Bool
	p := newPlane(t, func(c *Config) {
		c.Hold = func(_ *world.Snapshot, host mesh.Host) bool { return host == hostB || !fresh.Load() }
	})
	leader := newPlane(t, nil).server
	p.publishServices()
	client, cancel := p.open("w")
	p.say(client, hostsRequest([]string{xds.Wildcard, "10.96.0.1", hostB}, nil, nil))
	if got := p.receive(client); !slices.Equal(got, []string{xds.OnDemandIndex}) {
		t.Fatalf("got %v while both hosts are held", got)
	}
	p.awaitInUse(p.server, false, hostA, hostB)
	leader.Import("follower", p.server.Changes(true))
	p.awaitInUse(leader, false, hostA, hostB)

	fresh.Store(true)
	if got := p.receive(client); !slices.Equal(got, []string{"10.96.0.1"}) {
		t.Fatalf("got %v after one host was released", got)
	}
	p.clock.Add(1)
	if got := p.receive(client); !slices.Equal(got, []string{hostB}) {
		t.Fatalf("got %v after the limit", got)
	}
	p.say(client, hostsRequest(nil, []string{hostB}, nil))
	p.awaitInUse(p.server, false, hostA)
	cancel()
	p.awaitInUse(p.server, false)
	leader.Drop("follower")
	p.awaitInUse(leader, false)
}

func TestAllHostsAreKeptOnlyForSidecarsThatTakeThem(t *testing.T) {
	p := newPlane(t, nil)
	p.publishServices()
	p.eventually("a plan", func([]ProxyStatus) bool { return p.server.Plan().Serves() })
	if work := p.server.Work(); work.Hosts != 0 {
		t.Fatalf("%d hosts were translated without a proxy", work.Hosts)
	}
	client, cancel := p.open("older")
	p.say(client, xds.Request{TypeURL: xds.RouteType, Subscribe: []string{hostA + ":80", hostB + ":80"}})
	if got := p.receive(client); len(got) != 2 {
		t.Fatalf("the first response has %v, want the routes of both hosts", got)
	}
	p.awaitInUse(p.server, true)

	cancel()
	p.awaitInUse(p.server, false)
	lazy := func([]ProxyStatus) bool { return p.server.Plan().WithAllHosts(true).Behind() == 2 }
	if lazy(nil) {
		t.Fatal("the hosts were dropped before the sidecar could reconnect")
	}
	p.clock.Add(int64(keepAllFor.Seconds()))
	p.changed.Ring()
	p.eventually("the hosts are dropped", lazy)
}

func TestHoldEndsWellBeforeTheAgentGivesUp(t *testing.T) {
	p := newPlane(t, nil)
	p.publishServices()
	p.eventually("a plan", func([]ProxyStatus) bool { return p.server.Plan().Serves() })
	start := time.Unix(1, 0)
	for waited, want := range map[time.Duration]int{0: 1, hostload.Silence / 2: 0} {
		s := &Server{cfg: Config{
			Snapshot: p.snapshot.Load, Now: func() time.Time { return start.Add(waited) },
			Hold: func(*world.Snapshot, mesh.Host) bool { return true },
		}}
		d := &demand{current: &build.Demand{Keys: map[string]bool{}}, requested: map[string]time.Time{hostA: start}}
		if held := s.release(d, new(p.server.Plan())); len(held) != want {
			t.Errorf("after %v the held hosts are %v, want %d", waited, held, want)
		}
	}
}

func TestEdgeProxyUsesTheHostsThatItReports(t *testing.T) {
	p := newPlane(t, func(c *Config) {
		identify := c.Identify
		c.Identify = func(ctx context.Context) (Client, error) {
			client, err := identify(ctx)
			client.ID.Kind = mesh.Edge
			return client, err
		}
	})
	leader := newPlane(t, nil).server
	p.publishServices()
	expect := func(hosts ...mesh.Host) {
		t.Helper()
		p.awaitInUse(p.server, false, hosts...)
		leader.Import("follower", p.server.Changes(true))
		p.awaitInUse(leader, false, hosts...)
	}
	client, _ := p.open("edge")
	p.say(client, hostsRequest([]string{xds.Wildcard}, nil, nil))
	p.receive(client)
	p.say(client, xds.Request{TypeURL: xds.ListenerType})
	p.receive(client)
	expect()
	p.say(client, hostsRequest([]string{hostA, hostB}, nil, nil))
	expect(hostA, hostB)
	p.say(client, hostsRequest(nil, []string{hostA}, nil))
	expect(hostB)
	if p.server.Lacks(mesh.ProxyID{Kind: mesh.Edge, Namespace: "shop", Instance: "edge"}, hostA) {
		t.Error("the edge proxy is reported to lack a host that it does not use")
	}
}
