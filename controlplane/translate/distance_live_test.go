package translate_test

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// slotConnections counts connections to the imported service only, because a sampled span opens one to the agent.
const slotConnections = "outbound_8080_reviews_shop_clusterset.upstream_cx_http2_total"

// TestDistance: clusters on opposite sides of the earth call each other without a rule, and a connection on which nothing is said for a
// while stays up.
func TestDistance(t *testing.T) {
	l := newLab(t)
	west, east := l.cluster("west", podIP(1)), l.cluster("east")
	east.Remote["west"] = exported(west)
	var err error
	if east.VIPs, err = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()}); err != nil {
		t.Fatal(err)
	}
	members := slices.Clone(l.members)
	members[1].Gateways = []mesh.Gateway{{Address: l.distant(members[1].Gateways[0].Address, 600*time.Millisecond)}}
	east.Trust.Members = members
	l.server(west, 0)
	l.gateway(west)
	web := l.client(east)[RouteName(reviews.ClusterSetHost(), 8080)]
	connections := 0
	for range 2 {
		if by, failed, _ := l.load(web, "GET", 5); len(failed) > 0 {
			t.Fatalf("answered by %v, failed: %.300q", by, failed)
		}
		n := l.proxies["client"].stat(t, slotConnections)
		if n == 0 || connections > 0 && n != connections {
			t.Errorf("%d connections were made, %d before the pause", n, connections)
		}
		connections = n
		time.Sleep(3 * time.Second)
	}
}

// TestSilentGateway: a gateway whose machine is gone costs no connection to a slot, for the next gateway is tried in its time.
func TestSilentGateway(t *testing.T) {
	l := newLab(t)
	west, east := l.cluster("west", podIP(1), podIP(2)), l.cluster("east")
	east.Remote["west"] = exported(west)
	var err error
	if east.VIPs, err = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()}); err != nil {
		t.Fatal(err)
	}
	members := slices.Clone(l.members)
	members[1].Gateways = []mesh.Gateway{{Address: unanswered(t)}, members[1].Gateways[0]}
	east.Trust.Members = members
	l.server(west, 0)
	l.server(west, 1)
	l.gateway(west)
	web := l.client(east)[RouteName(reviews.ClusterSetHost(), 8080)]
	if by, failed, _ := l.load(web, "POST", 10); len(failed) > 0 {
		t.Fatalf("answered by %v, failed: %.300q", by, failed)
	}
	client := l.proxies["client"]
	if slots, gateways := client.stat(t, slotConnections), client.stat(t, mesh.GatewayStatName("west")+".upstream_cx_total"); gateways <= slots {
		t.Errorf("%d connections to slots took %d to gateways: none went on to the next", slots, gateways)
	}
}

// unanswered is an address at which connections are neither taken nor refused: its queue is full.
func unanswered(t *testing.T) netip.AddrPort {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	raw, err := listener.SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) }) != nil || err != nil {
		t.Fatalf("shorten the queue: %v", err)
	}
	waiting, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { waiting.Close() })
	return netip.MustParseAddrPort(listener.Addr().String())
}

// distant passes connections on to addr as a link does that takes so long for a round trip: one for the TCP handshake, and half of
// one for all that is said.
func (l *lab) distant(addr netip.AddrPort, trip time.Duration) netip.AddrPort {
	type words struct {
		text []byte
		due  time.Time
	}
	pass := func(to, from net.Conn) {
		defer to.Close()
		way := make(chan words, 1024)
		go func() {
			defer close(way)
			for {
				text := make([]byte, 64<<10)
				n, err := from.Read(text)
				if err != nil {
					return
				}
				way <- words{text[:n], time.Now().Add(trip / 2)}
			}
		}()
		for w := range way {
			time.Sleep(time.Until(w.due))
			if _, err := to.Write(w.text); err != nil {
				from.Close() // ends the reader, whose last words are dropped
			}
		}
	}
	return l.relay(func(in net.Conn) {
		time.Sleep(trip)
		out, err := net.Dial("tcp", addr.String())
		if err != nil {
			in.Close()
			return
		}
		go pass(in, out)
		pass(out, in)
	})
}
