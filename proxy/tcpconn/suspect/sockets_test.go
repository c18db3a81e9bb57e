//go:build integration

package suspect

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestListerReadsTheKernelsCounters(t *testing.T) {
	l := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	client := proxytest.Must(net.Dial("tcp", l.Addr().String()))(t)
	defer client.Close()
	server := proxytest.Must(l.Accept())(t)
	defer server.Close()
	proxytest.Must(server.Write([]byte("hello")))(t)
	proxytest.Must(io.ReadFull(client, make([]byte, 5)))(t)

	lister := newLister()
	defer lister.close()
	sockets := proxytest.Must(lister.list())(t)
	want := ends{netip.MustParseAddrPort(client.LocalAddr().String()), netip.MustParseAddrPort(l.Addr().String())}
	i := slices.IndexFunc(sockets, func(s socket) bool { return s.ends == want })
	if i < 0 {
		t.Fatalf("no socket %v among %d", want, len(sockets))
	}
	if s := sockets[i]; s.received != 5 || s.connecting || s.queued || s.rtt <= 0 {
		t.Errorf("got %+v, want an established socket that has received 5 bytes", s)
	}
}

func BenchmarkScan(b *testing.B) {
	lister := newLister()
	defer lister.close()
	for b.Loop() {
		if _, err := lister.list(); err != nil {
			b.Fatal(err)
		}
	}
}
