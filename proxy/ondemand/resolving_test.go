package ondemand

import (
	"context"
	"io/fs"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

const partner, partnerCluster, partnerListener = "partner.example", "outbound|80||partner.example", "240.240.0.9_80"

type noStore struct{}

func (noStore) Read(string) ([]byte, error) { return nil, fs.ErrNotExist }
func (noStore) Write(string, []byte) error  { return nil }

// entryFixture is a running Loader whose DNS server and Envoy the test plays.
type entryFixture struct {
	*fixture
	driver   *rewrite.Driver
	resolved atomic.Bool
}

func newEntryFixture(t *testing.T, outcome external.Outcome) *entryFixture {
	f := &entryFixture{fixture: newFixture(t)}
	cfg := f.cfg
	cfg.HasEndpoints = func(context.Context, string) bool { return f.resolved.Load() }
	cfg.External = external.New(external.Config{
		Store: noStore{}, Log: cfg.Log, Translate: func(_, _ netip.Addr, _ bool) error { return nil },
		Lookup: func(context.Context, string) external.Answer {
			time.Sleep(time.Millisecond)
			return external.Answer{Outcome: outcome, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
		},
	})
	f.Loader = New(cfg)
	f.driver = rewrite.New(f.aliasStep())
	go func() { _ = f.Run(t.Context()) }()
	return f
}

// publish returns what Envoy gets, and accepts it.
func (f *entryFixture) publish() xds.State {
	f.cfg.External.Update(f.state)
	given := f.driver.Apply(f.state)
	f.Observe(f.state, Link{Connected: true, Current: true})
	return given
}

// loadPartner adds the host's cluster and listener, and makes the route "web" lead to it.
func (f *entryFixture) loadPartner() {
	address := &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{Address: partner}}}
	endpoint := &endpointv3.LbEndpoint{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}}}
	groups := []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{endpoint}}}
	f.put(xds.ClusterType, partnerCluster, &clusterv3.Cluster{
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STRICT_DNS},
		LoadAssignment:       &endpointv3.ClusterLoadAssignment{Endpoints: groups},
	})
	f.put(xds.OnDemandType, partner, &workloadpb.OnDemand{Host: partner, Listeners: []string{partnerListener}})
	f.put(xds.ListenerType, partnerListener, &listenerv3.Listener{StatPrefix: partnerCluster})
	f.put(xds.RouteType, "web", &routev3.RouteConfiguration{Name: partnerCluster})
}

func TestListenersAndRoutesWaitForDNSEndpoints(t *testing.T) {
	for _, c := range []struct {
		why      string
		outcome  external.Outcome
		resolved bool
		after    time.Duration
	}{
		{"Envoy resolves the name", external.Found, true, time.Second},
		{"the name does not exist", external.Missing, false, time.Second},
		{"Envoy gets no response", external.Found, false, resolveLimit},
	} {
		t.Run(c.why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newEntryFixture(t, c.outcome)
				f.put(xds.NameTableType, partner, &workloadpb.NameTable{})
				f.put(xds.RouteType, "web", &routev3.RouteConfiguration{})
				before, _ := f.publish().Get(xds.RouteType, "web")
				f.loadPartner()
				f.put(xds.ListenerType, "unrelated", &listenerv3.Listener{StatPrefix: "outbound|80||other.example"})
				check := func(want bool) {
					t.Helper()
					given := f.publish()
					_, listens := given.Get(xds.ListenerType, partnerListener)
					route, routes := given.Get(xds.RouteType, "web")
					_, unrelated := given.Get(xds.ListenerType, "unrelated")
					loaded, _ := f.Stats()
					if listens != want || (route.Version != before.Version) != want || (loaded == 1) != want || !routes || !unrelated {
						t.Errorf("listener %t, route %q, %d loaded, unrelated listener %t; want the host: %t",
							listens, route.Version, loaded, unrelated, want)
					}
				}
				check(false)
				f.resolved.Store(c.resolved)
				time.Sleep(c.after)
				synctest.Wait()
				if !f.Outdated() {
					t.Error("nothing causes another publication")
				}
				check(true)
			})
		})
	}
}

func TestNewPreloadedEntryDoesNotWaitForDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newEntryFixture(t, external.Found)
		f.publish()
		f.loadPartner()
		if _, listens := f.publish().Get(xds.ListenerType, partnerListener); !listens {
			t.Error("the listener is withheld")
		}
	})
}

func TestCachedAliasLoadsItsWildcard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wildcard = "*.example"
		f := newEntryFixture(t, external.Found)
		names := &workloadpb.NameTable{Addresses: map[string]string{wildcard: "240.240.0.9"}, EntryPorts: []uint32{80}}
		f.put(xds.NameTableType, wildcard, names)
		f.publish()
		alias, _ := f.cfg.External.Resolve(t.Context(), partner, f.cfg.External.Entry(partner))
		want, got := netip.AddrPortFrom(alias, 80), make(chan netip.AddrPort)
		go func() { got <- f.retarget(t.Context(), want) }()
		synctest.Wait()
		f.publish()
		synctest.Wait()
		f.put(xds.OnDemandType, "240.240.0.9", &workloadpb.OnDemand{Host: wildcard, Listeners: []string{partnerListener}})
		f.put(xds.ListenerType, partnerListener, &listenerv3.Listener{
			DefaultFilterChain: &listenerv3.FilterChain{},
			Address:            &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{}}},
		})
		f.Observe(f.state, connected)
		synctest.Wait()
		f.publish()
		if to := <-got; to != want {
			t.Errorf("the connection returns to %s, want the alias's own listener at %s", to, want)
		}
	})
}
