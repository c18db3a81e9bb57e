package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// A member that slept through a rotation of the root is refused by the others, and refuses them. It catches up under a
// protocol of its own, apart from everything else: whoever has an old certificate, and be it stolen, takes no place that
// members need.

// Bounds of a connection for catching up.
const (
	// maxLate of one member at a time; the oldest makes room for the newest.
	maxLate = 4
	// lateLife is enough for an answer of the largest size at 2 Mbit/s.
	lateLife = 30 * time.Second
	// lateBytes is what the member may send: a request of 1 KiB, and what HTTP/2 adds while it takes the answer.
	lateBytes = 64 << 10
)

// CatchUp gives the connections of members that catch up, for gRPC. [Config].Late has let them pass, and nothing else speaks
// for them.
func (s *Server) CatchUp() net.Listener { return s.late }

func (s *Server) lateConfig() *tls.Config {
	c := anchor.Base()
	c.NextProtos = []string{mesh.ALPNCatchUp}
	c.ClientAuth = tls.RequireAnyClientCert // verified below
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.config.Certificate() }
	c.VerifyConnection = func(state tls.ConnectionState) error { return s.config.Late(state.PeerCertificates) }
	return c
}

// handLate gives a connection to who helps members to catch up; false if it is not one of them.
func (s *Server) handLate(ctx context.Context, c *established) bool {
	peer, ok := PeerOf(c.ConnectionState())
	if !ok {
		return false
	}
	s.mu.Lock()
	if s.awake[peer] == nil {
		s.awake[peer] = &share{most: maxLate}
	}
	in := s.awake[peer]
	s.mu.Unlock()
	c.place.enter(in)
	c.rest, c.end = lateBytes, time.AfterFunc(lateLife, func() { c.place.conn.Close() })
	s.late.give(ctx, c)
	return true
}

// DialAnyone connects to member for [mesh.ALPNCatchUp] without a look at who answers: it is for what proves itself.
func (d *Dialer) DialAnyone(ctx context.Context, member mesh.ClusterName) (net.Conn, error) {
	return d.reach(ctx, member, func(f mesh.FederationName) *tls.Config {
		c := anchor.Base()
		c.ServerName, c.NextProtos = mesh.FederationSNI(member, f), []string{mesh.ALPNCatchUp}
		c.InsecureSkipVerify = true
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return d.Certificate() }
		return c
	})
}

// ErrDistrusted is a member that was reached, and whose certificate this cluster does not take.
var ErrDistrusted = errors.New("its certificate was rejected")

func distrusting(verify func(tls.ConnectionState) error) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if err := verify(state); err != nil {
			return fmt.Errorf("%w: %w", ErrDistrusted, err)
		}
		return nil
	}
}

// Watched is a dialled connection that notices whether the other end takes this cluster's certificate. In TLS 1.3 that is
// decided when the dialler's handshake is over, and all that comes then is an end: an alert, or what is left of it where this
// end has gone on writing. So the other end has to be one that speaks first, as servers of HTTP/2 do.
type Watched struct {
	net.Conn
	mu             sync.Mutex // guards what follows
	heard, refused bool
	tell           func()
}

// Watch watches a connection. tell, if not nil, is called once it has refused.
func Watch(c net.Conn, tell func()) *Watched { return &Watched{Conn: c, tell: tell} }

// Read implements net.Conn.
func (w *Watched) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	w.note(n > 0, err)
	return n, err
}

// Write implements net.Conn.
func (w *Watched) Write(b []byte) (int, error) {
	n, err := w.Conn.Write(b)
	w.note(false, err)
	return n, err
}

func (w *Watched) note(heard bool, err error) {
	var network net.Error
	ended := err != nil && !errors.Is(err, net.ErrClosed) && !(errors.As(err, &network) && network.Timeout())
	w.mu.Lock()
	w.heard = w.heard || heard
	news := ended && !w.heard && !w.refused
	w.refused = w.refused || news
	w.mu.Unlock()
	if news && w.tell != nil {
		w.tell()
	}
}

// Refused tells whether the other end has ended the connection because of this cluster's certificate.
func (w *Watched) Refused() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.refused
}

// window is how much a peer may send before it has been read. It is fixed: else gRPC measures the path with each message, which takes more
// than the smallest of them.
const window = 1 << 20

// Client makes a gRPC client of one connection, which carries TLS already. When the connection ends, so does the client.
func Client(conn net.Conn, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	once := make(chan net.Conn, 1)
	once <- conn
	return grpc.NewClient("passthrough:///tunnel", append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			select {
			case c := <-once:
				return c, nil
			default:
				return nil, errors.New("the connection is closed")
			}
		}),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(window), grpc.WithReadBufferSize(transport.ReadBuffer), grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(0))...)
}
