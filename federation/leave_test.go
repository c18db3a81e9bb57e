//go:build integration

package federation

import (
	"net"
	"sync/atomic"
	"testing"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
)

// eagerListener applies trust changes before every write, which is the worst order for a pending reply.
type eagerListener struct {
	net.Listener
	core atomic.Pointer[Core]
}

func (l *eagerListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return eagerConn{conn, l}, nil
}

type eagerConn struct {
	net.Conn
	listener *eagerListener
}

func (c eagerConn) Write(b []byte) (int, error) {
	if core := c.listener.core.Load(); core != nil {
		core.tunnel.TrustChanged()
	}
	return c.Conn.Write(b)
}

func TestLeaveReplySurvivesTrustChange(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := &eagerListener{Listener: socket}
	east, west := startOn(t, t.TempDir(), listener), start(t)
	for _, c := range []*cluster{east, west} {
		c.until("its first state", func() bool { return c.synced[mesh.SourceTrust] && c.synced[mesh.SourceRemote] })
	}
	if _, err := east.core.Membership().Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{east.gateway}}); err != nil {
		t.Fatal(err)
	}
	token, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "west"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{west.gateway}}); err != nil {
		t.Fatal(err)
	}
	listener.core.Store(east.core)
	if until, err := west.core.Leave(t.Context(), false); err != nil || until.IsZero() {
		t.Fatalf("Leave = %v, %v; want the time until which the name is reserved", until, err)
	}
	if _, member := west.core.Membership().Self(); member {
		t.Error("west still considers itself a member")
	}
}
