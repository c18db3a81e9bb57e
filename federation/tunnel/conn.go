package tunnel

import (
	"net"
	"sync/atomic"

	"isthmus.dev/isthmus/mesh"
)

// This file describes a connection to another control plane to the layers above TLS: which way it takes, and how many
// bytes have arrived. It also looks up the names of gateways.

// DialedConn is the connection below TLS.
type DialedConn struct {
	net.Conn
	// Via is the member whose connection carries this one, which may be the peer itself. It is empty for a direct connection.
	Via mesh.ClusterName
	// OnClose, if set before the connection is shared, is called by each Close.
	OnClose func()

	received   atomic.Int64
	superseded atomic.Bool
}

// Track returns conn as a Conn.
func Track(conn net.Conn) *DialedConn {
	if c, ok := conn.(*DialedConn); ok {
		return c
	}
	return &DialedConn{Conn: conn}
}

// DialedConnOf returns the Conn that has this remote address. TLS and gRPC pass addresses on unchanged, which lets their users find
// it. For any other address it returns a Conn that is direct and has received nothing.
func DialedConnOf(remote net.Addr) *DialedConn {
	if a, ok := remote.(dialedAddr); ok {
		return a.conn
	}
	return &DialedConn{}
}

type dialedAddr struct {
	net.Addr
	conn *DialedConn
}

// RemoteAddr implements net.Conn.
func (c *DialedConn) RemoteAddr() net.Addr { return dialedAddr{c.Conn.RemoteAddr(), c} }

// Read implements net.Conn.
func (c *DialedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// Close implements net.Conn.
func (c *DialedConn) Close() error {
	if c.OnClose != nil {
		c.OnClose()
	}
	return c.Conn.Close()
}

// Received returns the number of bytes read so far.
func (c *DialedConn) Received() int64 { return c.received.Load() }

// Supersede closes the connection because a better one can be opened.
func (c *DialedConn) Supersede() {
	c.superseded.Store(true)
	_ = c.Close()
}

// Superseded reports whether Supersede closed the connection.
func (c *DialedConn) Superseded() bool { return c.superseded.Load() }
