package adminport

import (
	"crypto/tls"
	"crypto/x509"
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
