package hubrelay

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

const (
	// grace is how long direct dials must have failed before other routes are tried, so that a restart takes no detour.
	grace = 2 * time.Second
	// openTimeout limits the search for an indirect route. The TLS handshake has its own limit.
	openTimeout = 3 * time.Second
	// maxHubs is how many members are asked to relay, per dial.
	maxHubs = 3
)

var errNoRoute = errors.New("no connection to that member")

// Dial connects to a member directly. If that keeps failing, it takes any route for [mesh.ALPNSync]. The error is that of
// the direct dial, which is the one that an operator can fix.
func (s *Service) Dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error) {
	conn, err := s.dial(ctx, member, protocol)
	if secured, ok := conn.(*tls.Conn); ok {
		tunnel.DialedConnOf(conn.RemoteAddr()).OnClose = func() { s.dialled.Delete(secured) }
		s.dialled.Store(secured, nil)
		s.closeSuperseded(secured) // TrustChanged may have run since the handshake
	}
	return conn, err
}

// TrustChanged closes the dialled connections whose peer presented a key that is no longer a member's.
func (s *Service) TrustChanged() {
	for conn := range s.dialled.Range {
		s.closeSuperseded(conn.(*tls.Conn))
	}
}

func (s *Service) closeSuperseded(conn *tls.Conn) {
	if s.config.Direct.Verifier().Superseded(conn.ConnectionState().PeerCertificates) {
		tunnel.DialedConnOf(conn.RemoteAddr()).Supersede()
	}
}

func (s *Service) dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error) {
	if protocol != mesh.ALPNSync {
		return s.config.Direct.Dial(ctx, member, protocol)
	}
	var failure error
	s.with(member, func(p *peer) {
		if p.followed && p.stream.Via != "" && !p.stream.Superseded() { // awaitBetter is trying the direct route
			failure = p.failure
		}
	})
	if failure == nil {
		var conn net.Conn
		var failing time.Duration
		if conn, failing, failure = s.dialDirect(ctx, member); failure == nil || failing < grace && s.hasGateway(member) {
			return conn, failure
		}
	}
	indirect := s.config.Direct.Through(mesh.Gateway{})
	indirect.ConnectTimeout = openTimeout
	indirect.Connect = func(ctx context.Context, _ netip.AddrPort) (net.Conn, error) { return s.route(ctx, member) }
	conn, err := indirect.Dial(ctx, member, protocol)
	if err != nil {
		s.config.Log.Debug("no indirect route to a member", "peer", member, "err", err)
		return nil, failure
	}
	return conn, nil
}

// DialAnyone is [tunnel.Dialer.DialAnyone]. A cluster that has to catch up has no connection that could carry another.
func (s *Service) DialAnyone(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	return s.config.Direct.DialAnyone(ctx, member)
}

// dialDirect also returns for how long direct dials have been failing.
func (s *Service) dialDirect(ctx context.Context, member mesh.ClusterName) (conn net.Conn, failing time.Duration, err error) {
	conn, err = s.config.Direct.Dial(ctx, member, mesh.ALPNSync)
	if err != nil && ctx.Err() != nil {
		return nil, 0, err
	}
	s.with(member, func(p *peer) {
		switch p.failure = err; {
		case err == nil:
			p.failingSince = time.Time{}
		case p.failingSince.IsZero():
			p.failingSince = time.Now()
		default:
			failing = time.Since(p.failingSince)
		}
	})
	return conn, failing, err
}

// awaitBetter returns true when there is a better route to a member than the one through via, and false when ctx ends.
func (s *Service) awaitBetter(ctx context.Context, member, via mesh.ClusterName) bool {
	for retry := (backoff.Backoff{Min: 500 * time.Millisecond, Max: 4 * time.Second}); retry.Wait(ctx); {
		if conn, _, err := s.dialDirect(ctx, member); err == nil {
			_ = conn.Close()
			return true
		}
		callsBack := false
		s.with(member, func(p *peer) { callsBack = p.listener != nil })
		if callsBack && via != member {
			return true
		}
	}
	return false
}

// route opens a byte stream to a member's TLS server, over a connection between the two or through a third member.
func (s *Service) route(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	conn, err := s.open(ctx, member)
	if err == nil {
		return &tunnel.DialedConn{Conn: conn, Via: member}, nil
	}
	for _, h := range s.hubs(member) {
		if conn, err = connect(ctx, h.client, &peerrpc.Frame{Member: string(member)}); err == nil {
			return &tunnel.DialedConn{Conn: conn, Via: h.name}, nil
		}
	}
	return nil, err
}

// open is route over a direct connection between this cluster and the member, whichever of them dialled.
func (s *Service) open(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	var outbound peerrpc.RelayClient
	s.with(member, func(p *peer) { outbound = p.outbound })
	if outbound != nil {
		return connect(ctx, outbound, &peerrpc.Frame{Member: string(member)})
	}
	return s.requestCallBack(ctx, member)
}

type hub struct {
	name   mesh.ClusterName
	client peerrpc.RelayClient
}

// hubs returns some members that this cluster has dialled. The authority cluster is first, because every member has had a
// route to it. The others are chosen at random, so that repeated dials try them all.
func (s *Service) hubs(to mesh.ClusterName) []hub {
	trust := s.config.Trust()
	if trust == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var first, others []hub
	for i := range trust.Members {
		m := &trust.Members[i]
		switch p := s.peers[m.Name]; {
		case p == nil || p.outbound == nil || m.Name == to:
		case m.Authority:
			first = append(first, hub{m.Name, p.outbound})
		default:
			others = append(others, hub{m.Name, p.outbound})
		}
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	first = append(first, others...)
	return first[:min(len(first), maxHubs)]
}

// callBack is a request that a member has not answered yet.
type callBack struct {
	member    mesh.ClusterName
	answered  chan net.Conn
	abandoned chan struct{}
}

func (s *Service) requestCallBack(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	call := &callBack{member: member, answered: make(chan net.Conn), abandoned: make(chan struct{})}
	var id uint64
	var listener chan uint64
	s.with(member, func(p *peer) {
		s.lastID++
		id, listener = s.lastID, p.listener
		s.calls[id] = call
	})
	defer s.with(member, func(*peer) { delete(s.calls, id) })
	defer close(call.abandoned)
	if listener == nil {
		return nil, errNoRoute
	}
	for {
		select {
		case listener <- id:
			listener = nil
		case conn := <-call.answered:
			return conn, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
