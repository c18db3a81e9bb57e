package tunnel

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// Config of a Server. The functions are asked at every handshake.
type Config struct {
	// Trust is the present trust section; nil while the cluster is in no federation, and then nobody is let in.
	Trust func() *mesh.Trust
	// Verifier is made from the present anchors; nil refuses everybody.
	Verifier func() *anchor.Verifier
	// Certificate is the present leaf of path [mesh.PathFederation] with its chain, without the root.
	Certificate func() (*tls.Certificate, error)
	// JoinCertificate is the same with the root at its end: a joiner pins the root and has to see it. Nil where this
	// cluster never is the authority.
	JoinCertificate func() (*tls.Certificate, error)
	// Gossip takes gossip connections and owns them. Nil closes them.
	Gossip func(peer mesh.ClusterName, conn net.Conn)
	// Late says why a member may not catch up that shows this chain, leaf first, which may be by a root that has ended (see
	// [Server.CatchUp]). Nil: nobody catches up here.
	Late func(chain []*x509.Certificate) error
	// Adrift reports whether this cluster accepts [Server.Offers] now. Nil: it never does.
	Adrift func() bool
	// HandshakeTimeout bounds one handshake, and how long a finished one waits for its taker; default 5 s.
	HandshakeTimeout time.Duration
	// MaxHandshakes at a time of each kind: of joiners, of members, of members that catch up, and of those that have not named a server yet. The
	// oldest makes room for the newest. Default 256. More let a flood use more memory (about 20 KiB each); with fewer, a
	// slower one keeps others out: it has to begin so many while an honest one finishes.
	MaxHandshakes int
	Log           *slog.Logger // nil: none
}

// Bounds of connections whose handshake is done.
const (
	// maxJoins at a time; the oldest makes room for the newest.
	maxJoins = 128
	// joinLife bounds a joiner's connection: more than a joiner waits for its answer (join.Config).
	joinLife = 15 * time.Second
	// joinBytes is what a joiner may send, in bytes: one request of 4 KiB and what HTTP/2 adds.
	joinBytes = 16 << 10
	// maxOfMember at a time, catalogue streams and gossip together; the oldest makes room for the newest.
	maxOfMember = 32
)

// Validate names the field that is missing.
func (c *Config) Validate() error {
	switch {
	case c.Trust == nil:
		return errors.New("tunnel.Config needs the field Trust")
	case c.Verifier == nil:
		return errors.New("tunnel.Config needs the field Verifier")
	case c.Certificate == nil:
		return errors.New("tunnel.Config needs the field Certificate")
	case c.HandshakeTimeout < 0 || c.MaxHandshakes < 0:
		return errors.New("the fields HandshakeTimeout and MaxHandshakes of tunnel.Config must not be negative")
	}
	return nil
}

// Server ends TLS of connections the gateway passes on.
type Server struct {
	config Config
	sync   *handout
	join   *handout
	late   *handout
	offers *handout
	index  mesh.MemberIndex
	// clocks is how often wrong clocks are told of.
	clocks rate.Sometimes
	// silent, joiners, sleepers and members are handshakes under way: before the server name is known, for joining, for
	// catching up, for the rest.
	silent, joiners, sleepers, members share
	// joined are joiners' connections with TLS done.
	joined share
	// offered are the connections of [Server.Offers].
	offered share
	// replyGrace is the constant of that name, except in tests.
	replyGrace time.Duration

	mu sync.Mutex // guards of and awake
	// of has each member's connections with TLS done, awake those over which it catches up.
	of, awake map[mesh.ClusterName]*share
}

// errUnknown refuses a server name. Whether it is unknown, not this cluster's or not in use is not told apart.
var errUnknown = errors.New("unknown SNI name")

// NewServer makes a server; Serve runs it.
func NewServer(c Config) (*Server, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c.HandshakeTimeout == 0 {
		c.HandshakeTimeout = 5 * time.Second
	}
	if c.MaxHandshakes == 0 {
		c.MaxHandshakes = 256
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Server{
		config: c, clocks: rate.Sometimes{Interval: time.Minute}, sync: newHandout("sync"), join: newHandout("join"), late: newHandout("catch-up"),
		silent: share{most: c.MaxHandshakes}, joiners: share{most: c.MaxHandshakes}, members: share{most: c.MaxHandshakes},
		sleepers: share{most: c.MaxHandshakes}, joined: share{most: maxJoins}, offers: newHandout("offers"), offered: share{most: maxOffers},
		of: map[mesh.ClusterName]*share{}, awake: map[mesh.ClusterName]*share{}, replyGrace: replyGrace,
	}, nil
}

// Sync gives the connections of members for gRPC (catalogue streams, membership). Peers are verified.
func (s *Server) Sync() net.Listener { return s.sync }

// Join gives the connections of joiners. They have no certificate: what they may do is the join protocol's to check.
func (s *Server) Join() net.Listener { return s.join }

// Serve accepts connections of l until ctx ends or l fails, and closes l. It returns when all its handshakes are over;
// connections handed out live on. A server serves once.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ctx, func() { l.Close() })
	var handshakes sync.WaitGroup
	defer func() {
		cancel()
		stop()
		l.Close()
		handshakes.Wait()
		s.sync.Close()
		s.join.Close()
		s.late.Close()
		s.offers.Close()
	}()
	for {
		conn, err := l.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				conn.Close()
			}
			return nil
		case err != nil && isTemporary(err):
			// Out of file descriptors, most likely: give others time to finish.
			backoff.Sleep(ctx, 50*time.Millisecond)
			continue
		case err != nil:
			return fmt.Errorf("accept federation connection on %s: %w", l.Addr(), err)
		}
		p := &place{conn: conn}
		p.enter(&s.silent)
		handshakes.Go(func() { s.handshake(ctx, p) })
	}
}

func isTemporary(err error) bool {
	var e net.Error
	//lint:ignore SA1019 it is deprecated for want of a definition, but for Accept it still means: try again
	return errors.As(err, &e) && e.Temporary()
}

// handshake finishes TLS and hands the connection out. A fault in what reads the peer's bytes costs its connection.
func (s *Server) handshake(ctx context.Context, p *place) {
	handed := false
	defer func() {
		if !handed {
			p.leave()
			p.conn.Close()
		}
	}()
	defer untrusted.Guard(s.config.Log, "federation handshake", "", nil)
	ctx, cancel := context.WithTimeout(ctx, s.config.HandshakeTimeout)
	defer cancel()
	config := anchor.Base()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return s.choose(p, hello) }
	conn := tls.Server(p.conn, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		s.config.Log.Debug("federation handshake rejected", "err", err)
		if hint.CodeOf(err) == ca.CodeClock {
			// The peer is told nothing but that its certificate is bad. Strangers can come with such a certificate too.
			s.clocks.Do(func() {
				s.config.Log.Warn("a peer's certificate is expired or not yet valid; check the clocks", "err", err, "hint", hint.Of(err))
			})
		}
		return
	}
	handed = s.hand(ctx, p, conn)
}

// hand gives a connection to its taker, who closes it; false if nobody takes it.
func (s *Server) hand(ctx context.Context, p *place, conn *tls.Conn) bool {
	c, state := &established{Conn: conn, place: p}, conn.ConnectionState()
	if state.NegotiatedProtocol == mesh.ALPNJoin {
		p.enter(&s.joined)
		c.rest, c.end = joinBytes, time.AfterFunc(joinLife, func() { p.conn.Close() })
		s.join.give(ctx, c)
		return true
	}
	if state.NegotiatedProtocol == alpnOffer {
		s.handOffer(ctx, c)
		return true
	}
	if state.NegotiatedProtocol == mesh.ALPNCatchUp {
		return s.handLate(ctx, c)
	}
	peer, ok := PeerOf(state)
	if !ok {
		return false // the verifier lets nobody else pass
	}
	p.tls = conn
	p.enter(s.shareOf(peer))
	// It may have ceased to be a member since it was verified. From here on TrustChanged finds it.
	if err := s.unwelcome(state); err != nil {
		s.config.Log.Debug("federation connection rejected", "err", err)
		return false
	}
	switch state.NegotiatedProtocol {
	case mesh.ALPNSync:
		s.sync.give(ctx, c)
		return true
	case mesh.ALPNGossip:
		if s.config.Gossip != nil {
			s.config.Gossip(peer, c)
			return true
		}
	}
	return false // a client that named no protocol, or one nobody takes
}

// shareOf is what a member may have open. There are as many as members there ever were.
func (s *Server) shareOf(peer mesh.ClusterName) *share {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of[peer] == nil {
		s.of[peer] = &share{most: maxOfMember}
	}
	return s.of[peer]
}

// choose gives the TLS configuration of a server name, and moves the handshake to that kind's share.
func (s *Server) choose(p *place, hello *tls.ClientHelloInfo) (*tls.Config, error) {
	t := s.config.Trust()
	if t == nil {
		return nil, errUnknown
	}
	switch hello.ServerName {
	case mesh.FederationSNI(t.Self, t.Federation):
		if s.config.Late != nil && slices.Equal(hello.SupportedProtos, []string{mesh.ALPNCatchUp}) {
			p.enter(&s.sleepers)
			return s.lateConfig(), nil
		}
		if slices.Equal(hello.SupportedProtos, []string{alpnOffer}) {
			if s.config.Adrift == nil || !s.config.Adrift() {
				return nil, errUnknown
			}
			p.enter(&s.sleepers)
			return s.offerConfig(), nil
		}
		p.enter(&s.members)
		return anchor.TLS{
			Verifier: s.config.Verifier, Certificate: s.config.Certificate,
			Allow: anchor.Path(mesh.PathFederation), Protocols: []string{mesh.ALPNSync, mesh.ALPNGossip},
		}.Server(), nil
	case mesh.JoinSNI(t.Federation):
		self, ok := t.Member(t.Self)
		if !ok || !self.Authority || s.config.JoinCertificate == nil {
			return nil, errUnknown
		}
		p.enter(&s.joiners)
		c := anchor.Base()
		c.NextProtos = []string{mesh.ALPNJoin}
		c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.config.JoinCertificate() }
		return c, nil
	}
	return nil, errUnknown
}

// handout is a net.Listener of connections that were accepted elsewhere.
type handout struct {
	name   string
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newHandout(name string) *handout {
	return &handout{name: name, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// give waits for a taker until ctx ends, and then closes the connection.
func (h *handout) give(ctx context.Context, c net.Conn) {
	select {
	case h.conns <- c:
	case <-h.closed:
		c.Close()
	case <-ctx.Done():
		c.Close()
	}
}

// Accept implements net.Listener.
func (h *handout) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *handout) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

// Addr implements net.Listener.
func (h *handout) Addr() net.Addr { return addr(h.name) }

// addr names a listener that has no address of its own.
type addr string

func (addr) Network() string  { return "tunnel" }
func (a addr) String() string { return string(a) }
