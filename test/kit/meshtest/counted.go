package meshtest

import (
	"net"
	"sync/atomic"
)

// GatewayBytes returns the TCP payload that has passed the cluster's gateway, in both directions.
func (c *Cluster) GatewayBytes() int64 { return c.gateway.bytes.Load() }

// countedConn adds what it reads and writes to a counter.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

// Read implements net.Conn.
func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

// Write implements net.Conn.
func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
