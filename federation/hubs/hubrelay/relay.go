// Package hubrelay connects control planes that cannot dial each other.
//
// A member that has dialled this cluster calls back over its own connection. Any other member is reached through a third
// one that is connected to both. Either way the result is a byte stream to the member's TLS server, so both ends
// authenticate each other as on a direct connection, and the member in between can neither read nor change anything.
// Only control planes are reached like this; requests between services always go to a gateway.
package hubrelay

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// Config configures a Service. All fields but Mutual are required.
type Config struct {
	// Direct dials the gateways of members.
	Direct *tunnel.Dialer
	// Trust returns the members as the federation document lists them, or nil.
	Trust func() *mesh.Trust
	// Mutual, if not nil, reports whether a member should have a stream from this cluster.
	Mutual func(mesh.ClusterName) bool
	Log    *slog.Logger
}

// Service dials members by any route, and serves relaysync.Relay. It is safe for concurrent use.
type Service struct {
	peerrpc.UnimplementedRelayServer
	config  Config
	arrived chan net.Conn // connections for this cluster's TLS server
	dialled sync.Map      // its keys are the open connections that Dial has returned, as *tls.Conn

	mu      sync.Mutex // guards the fields below, and the peers
	peers   map[mesh.ClusterName]*peer
	calls   map[uint64]*callBack
	lastID  uint64
	relayed int // connections between two other members
}

// peer holds the routes to and from one member.
type peer struct {
	// stream carries the member's catalogue to this cluster, by any route. It is nil while there is none.
	stream *tunnel.DialedConn
	// followed is set while Follow serves stream. A stream that fails at once never gets there.
	followed bool
	// outbound is the client of that connection if it is direct.
	outbound      peerrpc.RelayClient
	outboundSince time.Time
	// failingSince is zero unless the last direct dial failed, with failure.
	failingSince time.Time
	failure      error

	// inbound counts the member's direct subscriptions to this cluster. It was last zero, or not, at inboundChanged.
	inbound        int
	inboundChanged time.Time
	// listener takes requests to call back. It is nil unless the member has dialled this cluster and offers that.
	listener chan uint64
	// relayed counts the connections that this cluster relays at the member's request.
	relayed int
}

// New returns a Service.
func New(config Config) *Service {
	return &Service{
		config: config, arrived: make(chan net.Conn), peers: map[mesh.ClusterName]*peer{}, calls: map[uint64]*callBack{},
	}
}

// with runs f under the lock.
func (s *Service) with(member mesh.ClusterName, f func(*peer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.peer(member))
}

// peer needs mu.
func (s *Service) peer(member mesh.ClusterName) *peer {
	if s.peers[member] == nil {
		s.peers[member] = &peer{}
	}
	return s.peers[member]
}

// hasGateway reports whether the federation document gives a member an address.
func (s *Service) hasGateway(member mesh.ClusterName) bool {
	trust := s.config.Trust()
	if trust == nil {
		return false
	}
	m, ok := trust.Member(member)
	return ok && len(m.Gateways) > 0
}

// Subscribing notes the connection that will carry a member's catalogue. [Service.Follow] comes next.
func (s *Service) Subscribing(member mesh.ClusterName, conn net.Conn) {
	s.with(member, func(p *peer) { p.stream = tunnel.DialedConnOf(conn.RemoteAddr()) })
}

// Follow serves the connection of a member's catalogue until ctx ends. It offers a direct connection to both ends as a
// route, and ends an indirect one as soon as there is a better route.
func (s *Service) Follow(ctx context.Context, member mesh.ClusterName, conn grpc.ClientConnInterface) {
	client := peerrpc.NewRelayClient(conn)
	var stream *tunnel.DialedConn
	s.with(member, func(p *peer) {
		p.followed = true
		if stream = p.stream; stream.Via == "" {
			p.outbound, p.outboundSince = client, time.Now()
		}
	})
	defer s.with(member, func(p *peer) { p.stream, p.outbound, p.followed = nil, nil, false })
	if stream.Via == "" {
		s.answer(ctx, member, client)
	} else if s.awaitBetter(ctx, member, stream.Via) {
		stream.Supersede()
	}
	<-ctx.Done()
}

// answer calls a member back whenever it asks, until the connection ends.
func (s *Service) answer(ctx context.Context, member mesh.ClusterName, client peerrpc.RelayClient) {
	calls, err := client.Listen(ctx, &peerrpc.ListenRequest{}, grpc.MaxCallRecvMsgSize(maxFrame))
	for err == nil {
		var call *peerrpc.CallBack
		if call, err = calls.Recv(); err != nil {
			return
		}
		// One at a time: the member gets no more connections than this cluster's TLS server accepts.
		if conn, err := connect(ctx, client, &peerrpc.Frame{CallBack: call.GetId()}); err == nil {
			s.deliver(ctx, conn, member)
		}
	}
}

// deliver hands a connection to this cluster's TLS server.
func (s *Service) deliver(ctx context.Context, conn net.Conn, via mesh.ClusterName) {
	select {
	case s.arrived <- &tunnel.DialedConn{Conn: conn, Via: via}:
	case <-ctx.Done():
		_ = conn.Close()
	}
}
