package balance

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// fleet is proxies with two connections each. A closed connection returns to the replica that choose names.
type fleet struct {
	replicas []*Balancer
	choose   func() int
	now      time.Time
	dialed   int
	closed   []mesh.ProxyID // one for each connection, since the last tick
}

type fleetConn struct {
	net.Conn
	fleet *fleet
	id    mesh.ProxyID
}

func (c fleetConn) Close() error {
	c.fleet.closed = append(c.fleet.closed, c.id)
	return nil
}

type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

// newFleet connects all proxies to the first replica.
func newFleet(replicas, sidecars, gateways int) *fleet {
	f := &fleet{choose: func() int { return rand.N(replicas) }, now: time.Unix(1, 0)}
	for range replicas {
		b := New(slog.New(slog.DiscardHandler))
		b.SetShare((sidecars + gateways + replicas - 1) / replicas)
		f.replicas = append(f.replicas, b)
	}
	for i := range sidecars + gateways {
		id := mesh.ProxyID{Kind: mesh.Sidecar, Instance: fmt.Sprint(i)}
		if i < gateways {
			id.Kind = mesh.Ingress
		}
		f.connect(0, id)
		f.connect(0, id)
	}
	return f
}

func (f *fleet) connect(replica int, id mesh.ProxyID) {
	f.dialed++
	b, remote := f.replicas[replica], fmt.Sprint(f.dialed)
	b.add(&conn{Conn: fleetConn{fleet: f, id: id}, balancer: b, remote: remote})
	b.Identify(address(remote), id)
}

// run returns the number of connections that were closed, in all and in the busiest tick.
func (f *fleet) run(t *testing.T, ticks int) (total, peak int) {
	for range ticks {
		f.now, f.closed = f.now.Add(tick), nil
		for _, b := range f.replicas {
			closeAll(b.rebalance(f.now))
		}
		for _, id := range f.closed {
			if id.Kind != mesh.Sidecar {
				t.Errorf("closed %v while there are sidecars", id)
			}
			f.connect(f.choose(), id)
		}
		total, peak = total+len(f.closed), max(peak, len(f.closed))
	}
	return total, peak
}

func TestScaleUpEvensOutGraduallyAndThenRests(t *testing.T) {
	f := newFleet(3, 2990, 10)
	if _, peak := f.run(t, 120); peak > maxPerTick+streamsPerProxy {
		t.Errorf("closed %d connections in one tick", peak)
	}
	for i, b := range f.replicas {
		if proxies := b.streams / streamsPerProxy; proxies < 850 || proxies > 1100 {
			t.Errorf("replica %d has %d proxies after two minutes, want about 1,000", i, proxies)
		}
	}
	f.run(t, 30)
	if closed, _ := f.run(t, 600); closed > 0 {
		t.Errorf("closed %d connections of a balanced fleet", closed)
	}
}

func TestNothingMovesWithoutLastingExcess(t *testing.T) {
	if closed, _ := newFleet(3, 14, 1).run(t, 600); closed > 0 {
		t.Errorf("closed %d connections of 15 proxies", closed)
	}
	f := newFleet(2, 1000, 0)
	early, _ := f.run(t, settleTicks-1)
	f.replicas[0].SetShare(0)
	if late, _ := f.run(t, 60); early+late > 0 {
		t.Errorf("closed %d connections at once, and %d without a share", early, late)
	}
}

func TestNothingMovesWhileProxiesAreStillConnecting(t *testing.T) {
	f := newFleet(3, 2000, 0)
	for share := 100; share < 1000; share += 20 {
		f.replicas[0].SetShare(share)
		if closed, _ := f.run(t, 1); closed > 0 {
			t.Fatalf("closed %d connections while the share grew to %d", closed, share)
		}
	}
	if closed, _ := f.run(t, 2*settleTicks); closed == 0 {
		t.Error("closed no connection after the share had settled")
	}
}

func TestRebalancingBacksOffWhileProxiesReturn(t *testing.T) {
	f := newFleet(2, 200, 0)
	random := f.choose
	f.choose = func() int { return 0 }
	f.run(t, 1800)
	if closed, _ := f.run(t, 1800); closed == 0 || closed > 400 {
		t.Errorf("closed %d connections in the second half hour, want one or two rounds of 200", closed)
	}
	f.choose = random
	if f.run(t, 3*maxPause); f.replicas[0].streams > 220 {
		t.Errorf("%d streams remain after the proxies can move, want about 200", f.replicas[0].streams)
	}
}

func TestRunClosesBothConnectionsOfAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(2, 100, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		b := f.replicas[0]
		if err := b.Run(ctx); err != nil || len(b.proxies) < 50 || len(b.proxies) > 55 || len(b.conns) != 2*len(b.proxies) {
			t.Errorf("%d proxies with %d connections remain, %v; want 50 to 55 with two each", len(b.proxies), len(b.conns), err)
		}
	})
}

func TestDrainSpreadsOverAtMostFiveSeconds(t *testing.T) {
	for _, test := range []struct {
		proxies            int
		limit, least, most time.Duration
	}{
		{0, time.Minute, 0, 0},
		{20, time.Minute, 0, 0},
		{1000, time.Minute, time.Second, 2 * time.Second},
		{3000, time.Minute, 4 * time.Second, 5 * time.Second},
		{3000, time.Second, time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, start := newFleet(1, test.proxies, 0), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), test.limit)
			defer cancel()
			f.replicas[0].Drain(ctx)
			if took := time.Since(start); len(f.closed) != 2*test.proxies || took < test.least || took > test.most {
				t.Errorf("%+v: closed %d connections in %v of fake time", test, len(f.closed), took)
			}
		})
	}
}
