package health

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
)

func TestListeningIsReadWithoutConnecting(t *testing.T) {
	listen := func(on, expected string) (*net.TCPListener, app) {
		l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.ParseIP(on)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l, app{address: netip.AddrPortFrom(netip.MustParseAddr(expected), uint16(l.Addr().(*net.TCPAddr).Port))}
	}
	server, open := listen("127.0.0.2", "127.0.0.2")
	_, loopback := listen("127.0.0.1", "127.0.0.2")
	_, closed := listen("127.0.0.3", "127.0.0.2")
	var ports closedPorts
	apps, now := []app{open, loopback, closed}, time.Now()
	if got := ports.read(apps, now); got != nil {
		t.Errorf("while the application may be starting: got %v, want no result", got)
	}
	want := &workloadpb.Listening{Closed: []uint32{uint32(closed.address.Port())}, LoopbackOnly: []uint32{uint32(loopback.address.Port())}}
	if got := ports.read(apps, now.Add(listenGrace)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if err := server.SetDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if conn, err := server.Accept(); err == nil {
		t.Errorf("the application got a connection from %s", conn.RemoteAddr())
	}
}
