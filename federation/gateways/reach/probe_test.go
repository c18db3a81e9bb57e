package reach

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

// listen returns the address of a loopback server that treats each connection with serve, and then closes it.
func listen(t *testing.T, serve func(net.Conn)) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			serve(conn)
			_ = conn.Close()
		}
	}()
	return netip.MustParseAddrPort(l.Addr().String())
}

func TestProbeRecognizesARunningGateway(t *testing.T) {
	gateway := listen(t, func(c net.Conn) { _, _ = c.Read(make([]byte, 1)) })
	frozen := listen(t, func(net.Conn) { <-t.Context().Done() })
	balancer := listen(t, func(net.Conn) {})
	if roundTrip, up := probe(t.Context(), []netip.AddrPort{frozen, gateway}, time.Minute); !up || roundTrip <= 0 {
		t.Errorf("one of two gateways runs: up is %t with a round trip of %v", up, roundTrip)
	}
	if _, up := probe(t.Context(), []netip.AddrPort{frozen}, 50*ms); up {
		t.Error("a frozen gateway is up")
	}
	if _, up := probe(t.Context(), nil, time.Minute); up {
		t.Error("a member without addresses is up")
	}
	// On a busy machine this server can close too late for one probe, which a monitor corrects with the next.
	for tries := 1; ; tries++ {
		if _, up := probe(t.Context(), []netip.AddrPort{balancer}, time.Minute); !up {
			break
		}
		if tries == 20 {
			t.Fatal("a load balancer without backends is up")
		}
	}
}
