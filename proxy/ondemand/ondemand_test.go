package ondemand

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
)

// fixture is a Loader whose control plane and sockets the test plays.
type fixture struct {
	*Loader
	t     *testing.T
	state xds.State
	peers map[netip.Addr]bool
}

var connected = Link{Connected: true, Advanced: true}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, peers: map[netip.Addr]bool{}}
	f.Loader = New(Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Peers: func() (map[netip.Addr]bool, error) { return f.peers, nil }})
	f.put(xds.OnDemandType, xds.OnDemandIndex, &workloadpb.OnDemand{Index: &workloadpb.OnDemandIndex{Ranges: []string{"240.240.0.0/12"}}})
	f.Observe(f.state, connected)
	return f
}

func (f *fixture) put(typeURL, name string, m proto.Message) {
	r, err := xds.New(name, m)
	if err != nil {
		f.t.Fatal(err)
	}
	f.state = f.state.Apply(typeURL, []xds.Resource{r}, nil)
}

func hostAt(i int) string { return fmt.Sprintf("s%d.shop.svc.cluster.local", i) }

func addressAt(i int) netip.Addr { return netip.AddrFrom4([4]byte{240, 240, byte(i >> 8), byte(i)}) }

// describe answers a key with host i, and load adds that host's listener.
func (f *fixture) describe(key string, i int) {
	f.put(xds.OnDemandType, key, &workloadpb.OnDemand{Host: hostAt(i), Listeners: []string{addressAt(i).String() + "_80"}})
	f.Observe(f.state, connected)
}

func (f *fixture) load(i int) {
	f.put(xds.ListenerType, addressAt(i).String()+"_80", &listenerv3.Listener{})
	f.Observe(f.state, connected)
}

// resolve loads host i by its name.
func (f *fixture) resolve(i int) (dropped []string) {
	f.LoadHost(hostAt(i))
	_, dropped = f.Subscriptions(false)
	f.describe(hostAt(i), i)
	f.load(i)
	return dropped
}

func (f *fixture) expect(why string, wantAdd, wantDrop []string) {
	f.t.Helper()
	if add, drop := f.Subscriptions(false); !slices.Equal(add, wantAdd) || !slices.Equal(drop, wantDrop) {
		f.t.Errorf("%s: subscribes to %q and unsubscribes from %q, want %q and %q", why, add, drop, wantAdd, wantDrop)
	}
}

func TestQueryWaitsForEnvoyWithinLimits(t *testing.T) {
	for _, c := range []struct {
		why  string
		play func(*fixture)
		took time.Duration
		err  error
	}{
		{"Envoy accepts", func(f *fixture) { f.describe(hostAt(1), 1); time.Sleep(5 * time.Millisecond); f.load(1) }, 5 * time.Millisecond, nil},
		{"Envoy is slow", func(f *fixture) { f.describe(hostAt(1), 1) }, dnsWait, nil},
		{"no such host", func(f *fixture) {
			f.put(xds.OnDemandType, hostAt(1), &workloadpb.OnDemand{})
			f.Observe(f.state, connected)
		}, 0, nil},
		{"the control plane is frozen", func(*fixture) {}, silenceLimit, errSilent},
		{"the control plane is down", func(f *fixture) { f.Observe(f.state, Link{Advanced: true}) }, silenceLimit, errUnreachable},
		{"the sidecar gets every host", func(f *fixture) { f.Observe(xds.State{}, connected) }, 0, nil},
	} {
		t.Run(c.why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, start := newFixture(t), time.Now()
				wait := f.LoadHost(hostAt(1))
				f.expect("a query", []string{hostAt(1)}, nil)
				go c.play(f)
				if err := wait(t.Context()); !errors.Is(err, c.err) || time.Since(start) != c.took {
					t.Errorf("got %v after %s, want %v after %s", err, time.Since(start), c.err, c.took)
				}
				if _, failures := f.Stats(); (failures == 1) != (c.err != nil) || (f.LastFailure().GetTarget() == hostAt(1)) != (c.err != nil) {
					t.Errorf("%d failures, the last %v", failures, f.LastFailure())
				}
			})
		})
	}
}

func TestConnectionWaitsWhileLoadProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, start := newFixture(t), time.Now()
		go func() {
			synctest.Wait()
			f.describe(addressAt(1).String(), 1)
			f.Observe(f.state, Link{Connected: true, Applying: true})
			time.Sleep(3 * time.Second)
			f.Observe(f.state, connected) // Envoy has the clusters; then the control plane freezes
		}()
		if _, err := f.socketFor(t.Context(), netip.AddrPortFrom(addressAt(1), 80), 0); !errors.Is(err, errSilent) || time.Since(start) != 3*time.Second+silenceLimit {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	})
}

func TestConnectionToHostNeverGetsOutboundPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.resolve(1)
		f.put(xds.OnDemandType, addressAt(2).String(), &workloadpb.OnDemand{})
		f.state = f.state.With(xds.ListenerType, nil) // as when the host has just been dropped
		f.Observe(f.state, connected)
		for _, c := range []struct {
			to      netip.AddrPort
			returns int
			want    string // the socket or the error
		}{
			{netip.AddrPortFrom(addressAt(1), 80), 0, xds.LoadedSocket},
			{netip.AddrPortFrom(addressAt(1), 80), maxReturns, xds.LoadedSocket},
			{netip.AddrPortFrom(addressAt(1), 80), maxReturns + 1, errNoListener.Error()},
			{netip.AddrPortFrom(addressAt(1), 81), 0, xds.UnlistedSocket},
			{netip.AddrPortFrom(addressAt(2), 80), 0, xds.UnlistedSocket},
		} {
			if got, err := f.socketFor(t.Context(), c.to, c.returns); err == nil && got != c.want || err != nil && err.Error() != c.want {
				t.Errorf("%s after %d returns: %q, %v, want %s", c.to, c.returns, got, err, c.want)
			}
		}
	})
}

func TestOnlyKeysWithoutAHostExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i := range 3 {
			f.resolve(i)
		}
		const missing, cached = 3, 4
		f.LoadHost(hostAt(missing))
		f.Subscriptions(false)
		f.put(xds.OnDemandType, hostAt(missing), &workloadpb.OnDemand{})
		f.describe(hostAt(cached), cached) // as after a restart
		f.peers[addressAt(1)] = true
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = f.Run(ctx) }()
		pass := func(d time.Duration) { time.Sleep(d); synctest.Wait() }
		pass(59 * time.Minute)
		f.LoadAddress(addressAt(2))
		f.expect("within the hour", nil, nil)
		pass(2 * time.Minute)
		f.expect("no query and no connection", nil, []string{hostAt(missing)})
		f.Observe(f.state, Link{})
		pass(2 * time.Hour)
		f.expect("without a control plane", nil, nil)
		if add, _ := f.Subscriptions(true); !slices.Equal(slices.Sorted(slices.Values(add)), []string{hostAt(0), hostAt(1), hostAt(2)}) {
			t.Errorf("a new stream subscribes to %q", add)
		}
	})
}

func TestRemovalSparesOpenConnections(t *testing.T) {
	f := newFixture(t)
	for i := range 2 { // preloaded
		f.describe(hostAt(i), i)
		f.load(i)
	}
	f.peers[addressAt(1)], f.peers[addressAt(7)] = true, true
	f.Observe(f.state.Apply(xds.OnDemandType, nil, []string{hostAt(0), hostAt(1)}), connected)
	f.expect("the control plane announces the removal", []string{addressAt(1).String()}, nil)
}

func TestKeysAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, dropped := newFixture(t), map[string]bool{}
		f.peers[addressAt(0)] = true
		const hosts = maxHosts + 200
		for i := range hosts {
			time.Sleep(time.Millisecond)
			for _, key := range f.resolve(i) {
				dropped[key] = true
			}
		}
		if kept := hosts - len(dropped); kept < maxHosts || kept > maxHosts+maxMisses/4 || dropped[hostAt(0)] || !dropped[hostAt(1)] {
			t.Errorf("%d of %d hosts are kept; dropped: the connected one %t, the oldest idle one %t", kept, hosts, dropped[hostAt(0)], dropped[hostAt(1)])
		}

		// A control plane that does not answer gets a bounded number of keys, and further queries fail at once.
		sent := 0
		for i := range maxPending {
			f.LoadHost(hostAt(5000 + i))
			add, _ := f.Subscriptions(false)
			sent += len(add)
		}
		if err := f.LoadHost(hostAt(9000))(t.Context()); sent != maxLoading || !errors.Is(err, errTooMany) {
			t.Errorf("%d keys were sent, and one more gives %v", sent, err)
		}
	})
}

func TestPeersIncludeMappedAddresses(t *testing.T) {
	peers := map[netip.Addr]bool{}
	err := readPeers(strings.NewReader(`  sl  local_address rem_address   st
   0: 0100007F:3A99 0201F0F0:1F90 01 00000000:00000000
   1: 0000000000000000FFFF00000500000A:C350 0000000000000000FFFF00000700600A:0050 01
   2: 00000000000000000000000001000000:C350 0200012000000000000000000900F0F0:0050 01
`), peers)
	if err != nil || len(peers) != 3 || !peers[netip.MustParseAddr("240.240.0.9")] || !peers[netip.MustParseAddr("240.240.1.2")] ||
		!peers[netip.MustParseAddr("10.96.0.7")] {
		t.Errorf("got %v, %v", peers, err)
	}
}
