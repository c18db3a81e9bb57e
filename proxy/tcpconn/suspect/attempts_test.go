//go:build integration

package suspect

import (
	"net"
	"net/netip"
	"testing"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds/xdsname"
)

// end completes probes at once, and returns their number.
func (r *run) end(probes []probe, outcome result) int {
	for _, p := range probes {
		outcome.peer = p.peer
		r.probed(outcome)
	}
	if next, changed := r.marks(); changed {
		r.latest = next
	}
	return len(probes)
}

func (r *run) scanAfter(d time.Duration) []probe {
	r.now = r.now.Add(d)
	return r.scan(r.now, nil)
}

func TestDeadPeerIsAvoidedUntilItAcceptsAProbe(t *testing.T) {
	for name, c := range map[string]struct {
		target  target
		outcome result
		want    string
	}{
		"a dead sidecar":     {pod, result{refused: true}, "suspect endpoint"},
		"a dead application": {pod, result{answered: true, refused: true}, "suspect endpoint"},
		"a dead slot":        {slot, result{refused: true}, "suspect slot"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(c.target)
			r.end(r.failed(r.now, failure{peer: c.target.peer}), c.outcome)
			r.want(t, c.want)
			if r.end(r.scanAfter(scanInterval), c.outcome) != 1 {
				t.Error("the next scan did not probe it")
			}
			r.end(r.scanAfter(2*abandonAfter), c.outcome)
			r.want(t, c.want)
			if r.end(r.scanAfter(scanInterval), c.outcome) != 0 {
				t.Error("a peer that stays dead is still probed at each scan")
			}
			r.end(r.scanAfter(probeSpacing), result{answered: true})
			r.want(t, "")
		})
	}
}

// Outlier detection may eject the peer meanwhile, and the next failure would cost a request after the ejection.
func TestFailureJustAfterAProbeIsNotForgotten(t *testing.T) {
	r := newRun(pod)
	r.end(r.failed(r.now, failure{peer: pod.peer}), result{answered: true})
	if r.end(r.failed(r.now, failure{peer: pod.peer}), result{answered: true}) != 0 || r.need() != judging {
		t.Fatal("the second failure must wait for the next scan")
	}
	r.end(r.scanAfter(scanInterval), result{refused: true})
	r.want(t, "suspect endpoint")
}

func TestSlotIsNotBlamedForItsGateway(t *testing.T) {
	r := newRun(gateway, slot)
	if r.end(r.failed(r.now, failure{peer: slot.peer}), result{}) != 1 {
		t.Fatal("the slot was not probed")
	}
	r.want(t, "")
}

func TestLiveSlotLeavesItsDeadPod(t *testing.T) {
	for connected, want := range map[bool]int{true: 2, false: 0} {
		r := newRun(gateway, slot)
		for end := r.now.Add(2 * reconnectSpacing); r.now.Before(end); r.now = r.now.Add(scanInterval) {
			r.end(r.failed(r.now, failure{peer: slot.peer, connected: connected}), result{answered: true})
		}
		if got := r.latest.reconnects[slot.peer]; got != want || len(r.latest.suspects) > 0 {
			t.Errorf("connected %t: %d reconnects and the suspects %v, want %d and none", connected, got, r.latest.suspects, want)
		}
	}
}

func TestApplicationsOwn503IsNoFailure(t *testing.T) {
	for want, headers := range map[bool]map[string]string{true: {xdsname.UnreachedHeader: "1"}, false: nil} {
		entry := &dataaccesslogv3.HTTPAccessLogEntry{Response: &dataaccesslogv3.HTTPResponseProperties{ResponseHeaders: headers}}
		if _, got := failureOf(entry); got != want {
			t.Errorf("the response headers %v: a failure is %t, want %t", headers, got, want)
		}
	}
}

func TestProbeTellsWhoRefuses(t *testing.T) {
	l := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			_ = conn.Close()
		}
	}()
	closes, refuses := netip.MustParseAddrPort(l.Addr().String()), testport.Reserve(t)
	for _, c := range []struct {
		address netip.AddrPort
		want    result
	}{
		{closes, result{peer: pod.peer, answered: true, refused: true}},
		{refuses, result{peer: pod.peer, refused: true}},
		{closes, result{peer: slot.peer, refused: true}},
		{refuses, result{peer: slot.peer}},
		{closes, result{peer: gateway.peer, answered: true}},
	} {
		p := probe{peer: c.want.peer, addresses: []netip.AddrPort{c.address}, serverName: "web", timeout: time.Minute}
		if got := p.run(t.Context(), false); got != c.want {
			t.Errorf("%s, accepting %t: %+v, want %+v", p.peer, c.address == closes, got, c.want)
		}
	}
}
