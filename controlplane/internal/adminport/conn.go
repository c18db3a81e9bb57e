package adminport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/trust/observer"
)

// responseGrace is how long a client that has revoked its own credential stays connected, to receive the response.
const responseGrace = 2 * time.Second

// conn is a client's connection. It implements the interface by which controlplane/admin recognizes a remote client.
type conn struct {
	*tls.Conn
	port      *Port
	book      *observer.Book
	presented []*x509.Certificate // set before the port tracks the connection
	revoking  atomic.Int32        // revocations that this client has in progress
	timers    []*time.Timer       // guarded by port.mu
}

func (c *conn) leaf() *x509.Certificate { return c.presented[0] }

// Credential returns the client's credential, or why it is not valid now.
func (c *conn) Credential() (observer.Credential, error) { return c.book.Admit(c.presented) }

// Revoking delays the end of this connection if its credential is revoked before done is called.
func (c *conn) Revoking() (done func()) {
	c.revoking.Add(1)
	return func() { c.revoking.Add(-1) }
}

// Close skips TLS's closing alert, which would block on a client that does not read.
func (c *conn) Close() error {
	c.port.mu.Lock()
	delete(c.port.open, c)
	for _, timer := range c.timers {
		timer.Stop()
	}
	c.port.mu.Unlock()
	return c.NetConn().Close()
}

// queue is a listener whose connections were accepted elsewhere.
type queue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// offer reports whether the server has taken the connection.
func (q *queue) offer(ctx context.Context, c net.Conn) bool {
	select {
	case q.conns <- c:
		return true
	case <-q.closed:
	case <-ctx.Done():
	}
	return false
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

// Addr implements net.Listener.
func (q *queue) Addr() net.Addr { return q.addr }
