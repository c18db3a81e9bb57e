package transport

import (
	"crypto/x509"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// This file lets a proxy's streams share one connection to the control plane.
//
// The xDS stream leads. Each of its attempts after the first gets a new connection, which may reach another replica and
// presents the latest certificate. The other streams move there once the control plane serves xDS on it, so a proxy whose xDS
// stream is rejected keeps reporting its health.

// Uplink hands out the shared connection. It must not be copied after its first use.
type Uplink struct {
	// Dial prepares a connection. It must not block.
	Dial func() (*grpc.ClientConn, error)
	// Leaf returns the certificate that a new connection presents. It may be nil if that never changes.
	Leaf func() *x509.Certificate

	mu      sync.Mutex    // guards below, and Conn.users
	current *UplinkConn   // nil: the next user gets a new connection
	open    []*UplinkConn // in use, and not replaced yet
}

// UplinkConn is a connection that stays open until its last user releases it.
type UplinkConn struct {
	Client *grpc.ClientConn

	link     *Uplink
	leaf     *x509.Certificate
	replaced chan struct{}
	users    int
}

// Acquire returns the shared connection, or a new one if that has failed or has an old certificate. The caller must release it.
func (l *Uplink) Acquire() (*UplinkConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.current; c == nil || c.Outdated() || c.Client.GetState() == connectivity.TransientFailure {
		leaf := l.leaf()
		client, err := l.Dial()
		if err != nil {
			return nil, err
		}
		l.current = &UplinkConn{Client: client, link: l, leaf: leaf, replaced: make(chan struct{})}
		l.open = append(l.open, l.current)
	}
	l.current.users++
	return l.current, nil
}

// Reset closes the connections, which fails their streams. The next user gets a new one.
func (l *Uplink) Reset() {
	l.mu.Lock()
	open := l.open
	l.open, l.current = nil, nil
	l.mu.Unlock()
	for _, c := range open {
		_ = c.Client.Close() // it fails only if it is closed already
	}
}

func (l *Uplink) leaf() *x509.Certificate {
	if l.Leaf == nil {
		return nil
	}
	return l.Leaf()
}

// Outdated reports whether the certificate has been renewed since the connection was made.
func (c *UplinkConn) Outdated() bool { return !c.leaf.Equal(c.link.leaf()) }

// Replaced is closed when the connection's users should acquire another.
func (c *UplinkConn) Replaced() <-chan struct{} { return c.replaced }

// Confirm reports that the control plane serves xDS on the connection. It replaces the older ones.
func (c *UplinkConn) Confirm() {
	l := c.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.open, c); i > 0 {
		for _, older := range l.open[:i] {
			close(older.replaced)
		}
		l.open = slices.Delete(l.open, 0, i)
	}
}

// Retire keeps new users off the connection. Its present users are not affected.
func (c *UplinkConn) Retire() {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	if c.link.current == c {
		c.link.current = nil
	}
}

// Release ends one use of the connection. The caller must also end its streams.
func (c *UplinkConn) Release() {
	l := c.link
	l.mu.Lock()
	c.users--
	unused := c.users == 0
	if unused {
		l.open = slices.DeleteFunc(l.open, func(other *UplinkConn) bool { return other == c })
		if l.current == c {
			l.current = nil
		}
	}
	l.mu.Unlock()
	if unused {
		_ = c.Client.Close() // it fails only if it is closed already
	}
}
