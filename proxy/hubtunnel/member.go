package hubtunnel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/proxy/tcpconn/pathloss"
)

const (
	// A gateway keeps standing connections parked, spread over all addresses of its hubs, but at least leastStanding at each.
	standing, leastStanding = 8, 2
	// While clients wait, it parks up to maxSpare more at an address, for spareLife.
	maxSpare, spareLife = 120, 5 * time.Second
	// keepalive refreshes the NAT mapping of a silent client's connection. It exceeds pingEvery, so parked ones cost no more.
	keepalive = 20 * time.Second
)

// errNoGateway means that this gateway's own Envoy accepts no connection.
var errNoGateway = errors.New("envoy does not accept connections")

// member parks connections at hubs.
type member struct {
	*Service
	draining context.Context
	drain    context.CancelFunc
	// reconnects is TunnelReport.reconnects. A hub decides when it grows, and each step costs every client a handshake.
	reconnects atomic.Uint32
	leavings   *rate.Limiter
	targets    atomic.Pointer[[]*target] // never nil
}

func newMember(s *Service) *member {
	m := &member{Service: s, leavings: rate.NewLimiter(rate.Every(10*time.Second), 4)}
	m.draining, m.drain = context.WithCancel(context.Background())
	m.targets.Store(new([]*target))
	return m
}

// target is one address of a hub.
type target struct {
	*member
	hub              mesh.ClusterName
	address, gateway string
	// carry runs a function until the agent ends. restart closes all parked connections until Envoy is back.
	carry   func(func(context.Context))
	restart func()
	work    *sync.WaitGroup

	failure atomic.Pointer[string] // of the latest attempt; nil before the first, and empty after a success
	opened  bell.Bell              // rung when an attempt succeeds after a failure
	spare   atomic.Int32
}

// start parks connections until stop is called. Those that carry clients by then stay until ctx ends.
func (m *member) start(ctx context.Context, c tunnels.Config) (stop func()) {
	parking, cancel := context.WithCancel(m.draining)
	carry := func(f func(context.Context)) { go f(ctx) }
	var running sync.WaitGroup
	running.Go(func() {
		gateway := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), c.Port).String()
		for len(c.Hubs) > 0 && parking.Err() == nil {
			if probe, err := dialGateway(parking, gateway); err == nil {
				_ = probe.Close()
				m.round(parking, c.Hubs, gateway, carry)
			}
			backoff.Sleep(parking, 100*time.Millisecond)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func dialGateway(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: replyTimeout}).DialContext(ctx, "tcp", address)
}

// round parks connections until ctx ends, or Envoy turns a client away.
func (m *member) round(ctx context.Context, hubs []tunnels.Hub, gateway string, carry func(func(context.Context))) {
	ctx, restart := context.WithCancel(ctx)
	defer restart()
	var targets []*target
	var work sync.WaitGroup
	for _, hub := range hubs {
		for _, address := range hub.Addresses {
			t := &target{member: m, hub: hub.Name, address: address, gateway: gateway, carry: carry, restart: restart, work: &work}
			targets = append(targets, t)
		}
	}
	m.targets.Store(&targets)
	// The pings are spread evenly, so the first after a NAT has lost its mappings comes soon.
	all := max(standing/max(len(targets), 1), leastStanding) * len(targets)
	for i := range all {
		work.Go(func() { targets[i%len(targets)].keep(ctx, pingEvery*time.Duration(i)/time.Duration(all)) })
	}
	work.Wait()
	m.targets.Store(new([]*target))
	m.changed.Ring()
}

// keep has one connection parked until ctx ends. phase is the time of its pings within pingEvery.
func (t *target) keep(ctx context.Context, phase time.Duration) {
	retry, opened := backoff.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}, t.opened.Watch(ctx)
	<-opened
	nextPing := func() time.Duration { return pingEvery - (time.Duration(time.Now().UnixNano())-phase)%pingEvery }
	// A hub that takes each connection at once, or closes it, must not keep a CPU busy without clients.
	pace := rate.NewLimiter(100, 10)
	for pace.Wait(ctx) == nil {
		l, err := t.park(ctx)
		if t.note(ctx, err); err == nil {
			retry.Reset()
			t.serve(ctx, l, nextPing)
			continue
		}
		select {
		case <-time.After(retry.Next()):
		case <-opened:
		}
	}
}

// grow parks spare connections for the clients that wait at the hub.
func (t *target) grow(ctx context.Context, waiting int32) {
	for t.spare.Add(1) <= min(waiting, maxSpare) {
		t.work.Go(func() {
			defer t.spare.Add(-1)
			if l, err := t.park(ctx); err == nil {
				t.serve(ctx, l, nil)
			}
		})
	}
	t.spare.Add(-1)
}

// park opens a connection that the hub has accepted.
func (t *target) park(ctx context.Context) (*link, error) {
	l, err := t.dial(ctx, t.hub, func(ctx context.Context) (net.Conn, error) { return httpsproxy.Dial(ctx, t.address) })
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, errors.New("the hub's gateway closed the connection; it may not be set up as a hub")
	} else if err != nil {
		return nil, err
	}
	if tcp, ok := l.raw.(*net.TCPConn); ok {
		_ = tcp.SetKeepAlivePeriod(keepalive) // it fails only if the connection does
		pathloss.Limit(tcp)
	}
	verdict, err := l.receive(replyTimeout)
	if err == nil && verdict.kind != accepted {
		err = fmt.Errorf("the hub refused: %.200s", verdict.payload)
	}
	if err != nil {
		_ = l.raw.Close()
		return nil, err
	}
	return l, nil
}

// note records the result of an attempt to park.
func (t *target) note(ctx context.Context, err error) {
	var now string
	if err != nil {
		now = strings.ToValidUTF8(fmt.Sprintf("%s: %.300v", t.address, err), "?") // or the report could not be encoded
	}
	// Only the first reason is kept, because reasons name ephemeral ports and each new one is reported.
	if before := t.failure.Load(); ctx.Err() != nil || before != nil && (*before == "") == (now == "") {
		return
	}
	t.failure.Store(&now)
	t.changed.Ring()
	if err != nil {
		t.Log.Warn("cannot park connections at the hub, retrying", "peer", t.hub, "err", now)
		return
	}
	t.opened.Ring()
	t.Log.Info("parked connections at the hub", "peer", t.hub, "address", t.address)
}

// serve returns when a parked connection has ended or carries a client. Without nextPing it is a spare one.
func (t *target) serve(ctx context.Context, l *link, nextPing func() time.Duration) {
	stop := context.AfterFunc(ctx, func() { _ = l.raw.Close() })
	f, err := awaitUse(l, nextPing)
	if !stop() {
		return
	}
	if err == nil && f.kind == open {
		t.grow(ctx, int32(f.number))
		if err = t.open(ctx, l, f.payload); err == nil {
			return
		}
	} else if err == nil && f.kind == leaving {
		if t.leavings.Allow() {
			t.reconnects.Add(1)
			t.changed.Ring()
		}
		_ = l.send(frame{kind: done}) // the hub would only repeat it
	}
	if _ = l.raw.Close(); errors.Is(err, errNoGateway) {
		t.restart() // the hub prefers the newest connection, so it would keep choosing this gateway
	}
}

// awaitUse returns the first frame that is not about pings.
func awaitUse(l *link, nextPing func() time.Duration) (frame, error) {
	if nextPing == nil {
		return l.receive(spareLife)
	}
	for {
		f, err := l.receive(nextPing())
		if errors.Is(err, os.ErrDeadlineExceeded) {
			if err = l.send(frame{kind: ping}); err == nil {
				f, err = l.receive(replyTimeout)
			}
		}
		if err != nil || f.kind != pong {
			return f, err
		}
	}
}

// open connects a client to this gateway's Envoy, the only destination that a hub can reach.
func (t *target) open(ctx context.Context, l *link, hello []byte) error {
	gateway, err := dialGateway(ctx, t.gateway)
	if err != nil {
		return errNoGateway
	}
	if err := l.send(frame{kind: done}); err != nil {
		_ = gateway.Close()
		return err
	}
	t.carry(func(ctx context.Context) { join(ctx, l.raw, gateway, hello) })
	return nil
}

// report has a failure for each hub that has no connection parked at any of its addresses.
func (m *member) report(c *tunnels.Config) *workloadpb.TunnelReport {
	out := &workloadpb.TunnelReport{Failures: map[string]string{}, Reconnects: m.reconnects.Load()}
	for _, hub := range c.Hubs {
		up, why := false, ""
		for _, t := range *m.targets.Load() {
			if failure := t.failure.Load(); t.hub == hub.Name && failure != nil {
				up, why = up || *failure == "", cmp.Or(why, *failure)
			}
		}
		if out.Failures[string(hub.Name)] = ""; !up {
			out.Failures[string(hub.Name)] = cmp.Or(why, "the gateway is starting or draining")
		}
	}
	return out
}
