package hubtunnel

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/anchor"
)

const (
	// grace is how long a member's port stays open without a parked connection. The member parks again within it after the
	// loss of a replica. Then the port closes, so clients of every release see a dead member as a dead gateway.
	grace = 2 * time.Second
	// reviewEvery is the precision of grace.
	reviewEvery = 250 * time.Millisecond
)

// hub carries other members.
type hub struct {
	*Service
	replicas *replicas
	shares   *shares
	due      bell.Bell         // rung when a port may have to open or close
	held     bell.Bell         // rung when local changes
	entrance chan net.Listener // has the listener for Envoy, until run takes it
	listen   func() (port uint32, err error)
	warnings rate.Sometimes

	mu      sync.Mutex // guards the following, and the fields of each port
	ports   map[mesh.ClusterName]*port
	local   []uint16 // the ports with connections parked here
	stopped bool     // no port is to be open
}

// port is where clients reach one member.
type port struct {
	*pool
	reachable time.Time    // when any replica last had a parked connection
	listener  net.Listener // nil while the port is closed
	turnAway  func()       // ends the wait of the listener's clients
	failure   error        // of the latest attempt to open it
	// withdrawn is set if this replica drains and clients have to use another hub.
	withdrawn bool
}

func newHub(s *Service) *hub {
	h := &hub{
		Service: s, shares: newShares(s.Capacity/2, !s.NoSourceLimit), ports: map[mesh.ClusterName]*port{},
		entrance: make(chan net.Listener, 1), warnings: rate.Sometimes{Interval: time.Minute},
	}
	h.replicas = newReplicas(s)
	h.listen = sync.OnceValues(func() (uint32, error) {
		l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
		if err != nil {
			return 0, err
		}
		h.entrance <- l
		return uint32(l.Addr().(*net.TCPAddr).Port), nil
	})
	return h
}

// run waits until the cluster is a hub, and then serves until ctx ends.
func (h *hub) run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	select {
	case l := <-h.entrance:
		defer func() { _ = l.Close() }()
		work.Go(func() { accept(l, func(c net.Conn) { h.serveLink(ctx, c) }) })
	case <-ctx.Done():
		return
	}
	work.Go(func() { h.replicas.run(ctx) })
	configured, due, news := h.configured.Watch(ctx), h.due.Watch(ctx), h.replicas.changed.Watch(ctx)
	for ctx.Err() == nil {
		var tick <-chan time.Time
		if carried := h.config.Load().Carried; h.review(ctx, carried) {
			tick = time.After(reviewEvery)
		}
		select {
		case <-configured:
		case <-due:
		case <-news:
		case <-tick:
		}
	}
	h.review(ctx, nil)
}

func accept(l net.Listener, serve func(net.Conn)) {
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			time.Sleep(reviewEvery) // out of file descriptors
			continue
		}
		go serve(conn)
	}
}

// review follows the members and their connections. It reports whether there are any members.
func (h *hub) review(ctx context.Context, carried []tunnels.Carried) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, p := range h.ports {
		if !slices.ContainsFunc(carried, func(c tunnels.Carried) bool { return c.Name == name && c.Port == p.Port }) {
			h.setOpen(p, false)
			p.close()
			delete(h.ports, name)
			h.changed.Ring()
		}
	}
	var local []uint16
	now := time.Now()
	for _, c := range carried {
		p := h.ports[c.Name]
		if p == nil {
			p = &port{pool: newPool(ctx, c, h.due.Ring)}
			h.ports[c.Name] = p
			h.changed.Ring()
		}
		p.OtherHub = c.OtherHub // the member keeps its port when it gains or loses another hub
		if last, _ := p.lastParked(now); now.Sub(last) < grace {
			local = append(local, p.Port)
			if last.After(p.reachable) {
				p.reachable = last
			}
		}
		if h.replicas.holder(p.Port, nil) != "" {
			p.reachable = now
		}
		h.setOpen(p, now.Sub(p.reachable) < grace && !p.withdrawn && !h.stopped)
	}
	if !slices.Equal(local, h.local) {
		h.local = local
		h.held.Ring()
	}
	return len(carried) > 0
}

// setOpen opens or closes a member's port. It needs mu.
func (h *hub) setOpen(p *port, open bool) {
	switch {
	case !open && p.failure != nil:
		p.failure = nil // no attempt follows that could end it
	case open == (p.listener != nil):
		return
	case !open:
		_, p.listener = p.listener.Close(), nil
		p.turnAway()
		h.Log.Info("closed a member's port", "peer", p.Name, "port", p.Port)
	default:
		l, err := new(net.ListenConfig).Listen(p.ctx, "tcp", ":"+strconv.Itoa(int(p.Port)))
		if err != nil && p.failure != nil {
			return
		}
		if p.listener, p.failure = l, err; err != nil {
			h.Log.Warn("cannot open a member's port, retrying", "peer", p.Name, "err", err)
			break
		}
		h.Log.Info("opened a member's port", "peer", p.Name, "port", p.Port)
		var waiting context.Context
		waiting, p.turnAway = context.WithCancel(p.ctx)
		go accept(l, func(c net.Conn) { h.serveClient(waiting, p.pool, c) })
	}
	h.changed.Ring()
}

// find returns the pool that matches, or nil.
func (h *hub) find(match func(*pool) bool) *pool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.ports {
		if match(p.pool) {
			return p.pool
		}
	}
	return nil
}

// serveClient carries a connection to a member's port. The context limits only the wait for the member.
func (h *hub) serveClient(waiting context.Context, p *pool, client net.Conn) {
	release, ok := h.shares.take(p.Name, client.RemoteAddr())
	if !ok {
		h.warnings.Do(func() {
			h.Log.Warn("a source or a member exceeds its share of the tunnels", "peer", p.Name, "address", client.RemoteAddr())
		})
		reset(client)
		return
	}
	defer release()
	var member net.Conn
	hello, ok := readHello(client)
	if ok {
		member = p.deliver(waiting, frame{kind: open, payload: hello}, h.replicas)
	}
	if member == nil {
		reset(client)
		return
	}
	join(h.lifetime(p, hello), client, member, nil)
}

// lifetime returns the context of a client's connection. Control planes never close theirs and reconnect without loss, so a
// drain does not wait for them.
func (h *hub) lifetime(p *pool, hello []byte) context.Context {
	name := mesh.FederationSNI(p.Name, h.config.Load().Federation)
	if bytes.Contains(hello, append(binary.BigEndian.AppendUint16(nil, uint16(len(name))), name...)) {
		return p.controlPlanes
	}
	return p.ctx
}

// serveLink serves a connection that Envoy has passed on: from a member, or from another replica.
func (h *hub) serveLink(ctx context.Context, raw net.Conn) {
	var peer mesh.ClusterName
	began := time.Now()
	l, err := secure(ctx, raw, tls.Server, h.end(func(name mesh.ClusterName) error { peer = name; return nil }).Server())
	switch {
	case err != nil:
		h.Log.Debug("refused a tunnel connection", "err", err)
		reset(raw)
	case peer == h.config.Load().Self:
		h.serveReplica(ctx, l)
	default:
		trusted := func() bool {
			_, err := h.Verifier().Verify(l.tls.ConnectionState().PeerCertificates, anchor.Client)
			return err == nil
		}
		err = fmt.Errorf("it has no port for cluster %q", peer)
		if p := h.find(func(p *pool) bool { return p.Name == peer }); p != nil {
			err = p.park(&parked{link: l, roundTrip: min(time.Since(began), time.Second)}, trusted)
		}
		if err != nil {
			_ = l.send(frame{kind: refused, payload: []byte(err.Error())})
			_, _ = l.receive(time.Second) // a reset could overtake the reason
			reset(raw)
		}
	}
}

// serveReplica reports this replica's ports, or carries a client of another one. It never asks a third.
func (h *hub) serveReplica(ctx context.Context, l *link) {
	f, err := l.receive(replyTimeout)
	p := h.find(func(p *pool) bool { return p.Port == f.number })
	if err == nil && f.kind == watch {
		h.sendPorts(ctx, l)
	} else if err == nil && p != nil {
		if member := p.deliver(p.ctx, f, nil); member != nil {
			if l.send(frame{kind: done}) == nil && f.kind == open {
				join(h.lifetime(p, f.payload), l.raw, member, nil)
				return
			}
			reset(member)
		}
	}
	_ = l.raw.Close()
}

func (h *hub) sendPorts(ctx context.Context, l *link) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for held := h.held.Watch(ctx); ctx.Err() == nil; {
		select {
		case <-held:
		case <-time.After(portsEvery):
		}
		f := frame{kind: ports}
		h.mu.Lock()
		for _, number := range h.local {
			f.payload = binary.BigEndian.AppendUint16(f.payload, number)
		}
		h.mu.Unlock()
		if h.member.draining.Err() != nil && len(f.payload) == 0 || l.send(f) != nil { // an open connection would delay Envoy's drain
			return
		}
	}
}

// drain hands each member to the other replicas or hubs, and waits for the clients. A member without either is served until the end.
func (h *hub) drain(ctx context.Context) {
	if len(h.config.Load().Carried) == 0 {
		return
	}
	alone := !h.replicas.any()
	var pools []*pool
	h.mu.Lock()
	for _, p := range h.ports {
		if !alone || p.OtherHub {
			p.withdrawn, pools = alone, append(pools, p.pool)
			h.setOpen(p, p.listener != nil && !alone)
			// A load balancer may keep sending the member here, and only here.
			p.refuse(func() bool { return alone || h.replicas.holder(p.Port, nil) != "" })
		}
	}
	h.mu.Unlock()
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, p := range pools {
		work.Go(func() { h.handOver(ctx, p) })
	}
	for backoff.Sleep(ctx, reviewEvery) && h.shares.any() {
	}
}

// handOver asks a member to make its clients reconnect: a gateway cannot send GOAWAY inside the TLS that it forwards. It repeats
// that for the clients that a load balancer has sent here again.
func (h *hub) handOver(ctx context.Context, p *pool) {
	again := backoff.Backoff{Min: 2 * time.Second, Max: 8 * time.Second}
	for ok := true; ok; ok = again.Wait(ctx) {
		conn := p.deliver(ctx, frame{kind: leaving}, h.replicas)
		p.release()
		if conn != nil {
			reset(conn)
		}
		time.AfterFunc(time.Second, p.evacuate) // they carry the request to reconnect
	}
}

func (h *hub) stopAccepting() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	h.due.Ring()
}

func (h *hub) report() *workloadpb.TunnelReport {
	out := &workloadpb.TunnelReport{Failures: map[string]string{}, Address: h.replicas.own()}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(h.ports)) {
		p := h.ports[name]
		if out.Failures[string(name)] = ""; p.listener == nil {
			out.Failures[string(name)] = "no connection is parked"
		}
		if p.failure != nil {
			out.ListenFailure = p.failure.Error()
		}
	}
	return out
}
