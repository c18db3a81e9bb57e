//go:build integration

package federation

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// simHub is the member whose endpoint changes are counted.
const simHub = 1

// simKind is the purpose of a connection, which its ClientHello shows.
type simKind int

const (
	simStreams   simKind = iota // and every other RPC
	simHubStream                // the one to simHub, apart from the others so that their noise does not hide a small change
	simGossip
	simProbes
	simKinds
)

func simKindOf(hello []byte) simKind {
	switch {
	case bytes.Contains(hello, []byte(mesh.ALPNGossip)):
		return simGossip
	case bytes.Contains(hello, []byte("probe.invalid")):
		return simProbes
	}
	return simStreams
}

// simTraffic is received bytes, by kind.
type simTraffic [simKinds]float64

// plus returns t + factor × other.
func (t simTraffic) plus(factor float64, other simTraffic) simTraffic {
	for kind := range t {
		t[kind] += factor * other[kind]
	}
	return t
}

func (t simTraffic) total() float64 {
	return t[simStreams] + t[simHubStream] + t[simGossip] + t[simProbes]
}

func (t simTraffic) String() string {
	return fmt.Sprintf("%.0f (streams %.0f, gossip %.0f, probes %.0f)", t.total(), t[simStreams]+t[simHubStream], t[simGossip], t[simProbes])
}

func (m *simMember) traffic() (t simTraffic) {
	for kind := range t {
		t[kind] = float64(m.received[kind].Load())
	}
	return t
}

// simConn counts what its member reads.
type simConn struct {
	net.Conn
	member *simMember
	kind   atomic.Int32
	known  bool   // kind is set; owned by the writer
	ahead  []byte // what the gateway has read; owned by the reader
}

func (c *simConn) Write(b []byte) (int, error) {
	if !c.known {
		c.known = true
		kind := simKindOf(b)
		if kind == simStreams && c.RemoteAddr().String() == simAddress(simHub).String() {
			kind = simHubStream
		}
		c.kind.Store(int32(kind))
	}
	return c.Conn.Write(b)
}

func (c *simConn) Read(b []byte) (n int, err error) {
	if len(b) > 0 && c.member.slow.Load() {
		time.Sleep(time.Second)
		b = b[:1]
	}
	if len(c.ahead) == 0 {
		n, err = c.Conn.Read(b)
	} else if n = copy(b, c.ahead); n < len(c.ahead) {
		c.ahead = c.ahead[n:]
	} else {
		c.ahead = nil
	}
	c.member.received[c.kind.Load()].Add(int64(n))
	return n, err
}

func simAddress(member int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(member >> 8), byte(member), 1}), 15443)
}

// dial connects to the gateway of another member.
func (m *simMember) dial(ctx context.Context, gateway netip.AddrPort) (net.Conn, error) {
	address := gateway.Addr().As4() // a move changes only the last byte
	if to := int(address[1])<<8 | int(address[2]); !m.sim.shape.reaches(m.index, to) || m.barred != nil && m.barred.index == to {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := m.sim.network.Dial(ctx, m.gateway.String(), gateway.String())
	if err != nil {
		return nil, err
	}
	m.sim.dials.Add(1)
	return &simConn{Conn: conn, member: m}, nil
}

// simGateway does what an east-west gateway does: it closes a probe after the ClientHello, and passes the rest on.
type simGateway struct {
	net.Listener
	member *simMember
	passed chan net.Conn
	closed chan struct{}
}

func (m *simMember) listen(context.Context) (net.Listener, error) {
	l, err := m.sim.network.Listen(m.gateway.String())
	if err != nil {
		return nil, err
	}
	g := &simGateway{Listener: l, member: m, passed: make(chan net.Conn), closed: make(chan struct{})}
	go func() {
		defer close(g.closed)
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go g.pass(conn)
		}
	}()
	return g, nil
}

func (g *simGateway) pass(conn net.Conn) {
	hello := make([]byte, 2048) // a ClientHello is one write
	_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
	n, err := conn.Read(hello)
	_ = conn.SetReadDeadline(time.Time{})
	kind := simKindOf(hello[:n])
	if err != nil || kind == simProbes {
		g.member.received[kind].Add(int64(n))
		_ = conn.Close()
		return
	}
	counted := &simConn{Conn: conn, member: g.member, known: true, ahead: hello[:n]}
	counted.kind.Store(int32(kind))
	select {
	case g.passed <- counted:
	case <-g.closed:
		_ = conn.Close()
	}
}

func (g *simGateway) Accept() (net.Conn, error) {
	select {
	case conn := <-g.passed:
		return conn, nil
	case <-g.closed:
		return nil, net.ErrClosed
	}
}
