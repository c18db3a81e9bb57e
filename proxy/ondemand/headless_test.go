package ondemand

import (
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

var headlessPod = netip.MustParseAddrPort("10.0.0.1:5432")

// listHeadless makes headlessPod an endpoint of host 1.
func (f *fixture) listHeadless() {
	table := hostload.Headless{}
	table.Add(hostAt(1), headlessPod)
	data, err := json.Marshal(table)
	if err != nil {
		f.t.Fatal(err)
	}
	f.put(xds.OnDemandType, hostload.HeadlessKey, &workloadpb.OnDemand{Headless: data})
	f.Observe(f.state, connected)
}

func (f *fixture) loadChains() {
	chain := &listenerv3.FilterChain{Name: "outbound|5432||" + hostAt(1) + "|5432"}
	f.put(xds.ListenerType, xds.LoadedListener, &listenerv3.Listener{FilterChains: []*listenerv3.FilterChain{chain}})
	f.Observe(f.state, connected)
}

func TestConnectionToHeadlessPodWaitsForItsChains(t *testing.T) {
	for _, onDemand := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			if !onDemand {
				f.state = xds.State{}
			}
			f.listHeadless()
			if _, err := f.socketFor(t.Context(), headlessPod, 0); !errors.Is(err, errSilent) {
				t.Errorf("without the chains: %v, want %v", err, errSilent)
			}
			f.expect("a connection", []string{hostAt(1)}, nil)
			f.loadChains()
			for port, want := range map[uint16]string{5432: xds.LoadedSocket, 80: xds.UnlistedSocket} {
				if socket, err := f.socketFor(t.Context(), netip.AddrPortFrom(headlessPod.Addr(), port), 0); socket != want || err != nil {
					t.Errorf("port %d: %s, %v; want %s", port, socket, err, want)
				}
			}
		})
	}
}

func TestHeadlessServiceStaysWhileIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.peers[headlessPod.Addr()] = true
		f.loadChains()
		f.listHeadless()
		f.expect("the first table", []string{hostAt(1)}, nil)
		if f.LoadAddress(headlessPod.Addr()) != nil {
			t.Error("a DNS response waits for chains that Envoy has")
		}
		for _, open := range []bool{true, false} {
			if time.Sleep(idleLimit); !open {
				clear(f.peers)
			}
			f.scan(time.Now())
			f.hosts.expire(time.Now())
			if _, dropped := f.Subscriptions(false); slices.Contains(dropped, hostAt(1)) {
				t.Errorf("connection open: %t; dropped %v", open, dropped)
			}
		}
	})
}
