package tunnel

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// replyGrace limits how long a former member's connection stays open for a pending reply. The client normally closes it
// as soon as it has the reply.
const replyGrace = 5 * time.Second

// ProtectReplies returns an interceptor for the gRPC server on [Server.Sync]. It is for services whose unary RPCs may end
// the caller's own membership: [Server.TrustChanged] would otherwise close the connection before the reply is sent.
//
// Such a connection accepts no more input and is closed after 5 s at the latest, or at once if the RPC fails. All other
// connections of the former member are closed at once.
func (s *Server) ProtectReplies(applies func(fullMethod string) bool) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		p := placeOf(ctx)
		if p == nil || p.tls == nil || !applies(info.FullMethod) {
			return handle(ctx, request)
		}
		succeeded := false
		p.replies.begin()
		defer func() {
			// gRPC sends the reply after this returns, and TrustChanged may run at any time in between.
			removed := s.unwelcome(p.tls.ConnectionState()) != nil
			p.replies.finish(removed && succeeded)
			if removed {
				p.replies.close(p.conn, s.replyGrace)
			}
		}()
		response, err := handle(ctx, request)
		succeeded = err == nil
		return response, err
	}
}

// pendingReplies tracks the protected RPCs of one connection.
type pendingReplies struct {
	// draining is set once the connection is only kept open for a reply.
	draining atomic.Bool

	mu      sync.Mutex // guards the fields below
	running int
	owed    bool // an RPC succeeded and its caller is no longer a member
}

func (r *pendingReplies) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running++
}

func (r *pendingReplies) finish(owed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running--
	r.owed = r.owed || owed
}

// close closes conn: after grace if a reply is pending, otherwise at once.
func (r *pendingReplies) close(conn net.Conn, grace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.running == 0 && !r.owed:
		conn.Close()
	case !r.draining.Swap(true):
		time.AfterFunc(grace, func() { conn.Close() })
	}
}

// readUnlessDraining reads from a member's connection. While it drains, input is discarded until it closes.
func (c *established) readUnlessDraining(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.place.replies.draining.Load() {
		return n, err
	}
	_, _ = io.Copy(io.Discard, c.Conn) // however it ends, the connection is over
	return 0, io.EOF
}

// placeAddr is a connection's local address, by which an interceptor finds the connection.
type placeAddr struct {
	net.Addr
	place *place
}

// LocalAddr implements net.Conn.
func (c *established) LocalAddr() net.Addr { return placeAddr{c.Conn.LocalAddr(), c.place} }

// placeOf returns the connection that an RPC arrived on, or nil if it is not one of this package.
func placeOf(ctx context.Context) *place {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	at, _ := p.LocalAddr.(placeAddr)
	return at.place
}
