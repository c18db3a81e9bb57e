//go:build linux

package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	proxyredirect "isthmus.dev/isthmus/proxy/redirect"
)

var (
	web = sidecarfile.File{Name: "web", Users: []string{"www-data"}, InboundPorts: []uint16{80}}
	db  = sidecarfile.File{Name: "db", Users: []string{"postgres"}, InboundPorts: []uint16{5432}, PortOffset: 100}
	all = sidecarfile.File{Name: "all", AllUsers: true, PortOffset: 200}

	asSidecar = Host{Sidecar: me, Users: []uint32{somebody}}
	asUser    = Host{Sidecar: somebody, Users: []uint32{me}}
	asOther   = Host{Sidecar: somebody, Users: []uint32{somebody + 1}}
	asGateway = Host{Sidecar: somebody, Gateways: []uint32{me}}
)

func TestInboundPortsReachTheirOwnSidecar(t *testing.T) {
	l := newLab(t)
	l.serve("app", ":22", ":80", ":5432", ":7000", ":8080", ":9100", ":15012")
	for _, f := range []sidecarfile.File{web, db} {
		l.sidecar(f)
		l.apply(f, asOther)
	}
	l.onPeer(func() {
		l.reaches("a peer", map[string]string{
			"10.9.0.1:80": "web-in", "10.9.0.1:5432": "db-in", "10.9.0.1:7000": "app", "10.9.0.1:15006": "refused", "10.9.0.1:15106": "refused",
			"[fd00::1]:80": "refused", "[fd00::1]:7000": "app",
		})
	})
	l.reaches("a local process", map[string]string{"10.9.0.1:80": "app", "[::1]:80": "app", "127.0.0.1:15006": "refused"})

	rest, host := all, asOther
	rest.ExcludeInboundPorts, host.IsthmusPorts = []uint16{9100}, []uint16{8080, 15006}
	l.sidecar(rest)
	l.apply(rest, host)
	l.onPeer(func() {
		l.reaches("a peer, with allUsers,", map[string]string{
			"10.9.0.1:80": "web-in", "10.9.0.1:7000": "all-in", "10.9.0.1:22": "app", "10.9.0.1:8080": "app", "10.9.0.1:9100": "app", "10.9.0.1:15012": "app",
			"169.254.7.1:7000": "app", "10.9.0.1:15006": "refused", "10.9.0.1:15206": "refused", "[fd00::1]:7000": "refused", "[fd00::1]:22": "app",
		})
	})
	rest.ExcludeInterfaces = []string{"eth*"}
	l.apply(rest, host)
	l.onPeer(func() {
		l.reaches("an excluded interface", map[string]string{"10.9.0.1:7000": "app", "[fd00::1]:7000": "app"})
	})
}

func TestOutboundConnectionsAreCapturedByUser(t *testing.T) {
	l := newLab(t)
	l.onPeer(func() { l.serve("peer", ":22", ":25", ":53", ":443", ":15012") })
	l.serve("app", ":80")
	check(t, addRoute(web.Name)) // the machine has no default route
	defer removeRoute(web.Name)
	for _, f := range []sidecarfile.File{web, all} {
		f.ExcludeOutboundPorts, f.InboundPorts = []uint16{25}, []uint16{80}
		l.sidecar(f)
		l.apply(f, asUser)
		l.reaches("a captured user", map[string]string{
			"10.9.0.2:443": f.Name + "-out", "240.240.0.9:80": f.Name + "-out", "240.240.0.9:22": f.Name + "-out", "10.9.0.2:53": f.Name + "-dns",
			"10.9.0.2:22": "peer", "10.9.0.2:25": "peer", "10.9.0.2:15012": "peer", "169.254.7.2:443": "peer", "10.9.0.1:80": "app",
			"[fd00::2]:443": "refused", "[fd00::2]:22": "peer", "[fd00::2]:25": "peer", "[fd00::1]:80": "app", "[::1]:80": "app",
		})
		excluded := f
		excluded.ExcludeOutboundRanges, excluded.ExcludeOutboundPorts = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}, []uint16{53}
		l.apply(excluded, asUser)
		l.reaches("a user with exclusions", map[string]string{"10.9.0.2:443": "peer", "10.9.0.2:53": "peer", "240.240.0.9:80": f.Name + "-out"})

		l.apply(f, Host{Sidecar: somebody, Exempt: []uint32{me}})
		l.reaches("another user", map[string]string{"[fd00::2]:443": "peer", "10.9.0.2:443": "peer", "10.9.0.2:53": "peer", "240.240.0.9:80": "refused"})
		for _, h := range []Host{asGateway, asSidecar} {
			l.apply(f, h)
			l.reaches("a proxy", map[string]string{"[fd00::2]:443": "peer", "10.9.0.2:443": "peer", "10.9.0.2:53": "peer", "10.9.0.1:80": f.Name + "-in", "127.0.0.1:80": "app"})
		}
		check(t, Remove(f.Name))
		check(t, addRoute(web.Name))
	}
}

func TestOnlyTheSidecarOpensIPv6(t *testing.T) {
	l := newLab(t)
	l.onPeer(func() { l.serve("peer", ":443") })
	signal := func(length int, want string) {
		conn, err := net.Dial("udp4", "127.0.0.1:15001")
		check(t, err)
		defer conn.Close()
		_, _ = conn.Write(make([]byte, length)) // the table drops it
		l.reaches(fmt.Sprintf("after a datagram of %d bytes, a user", length), map[string]string{"[fd00::2]:443": want})
	}
	l.apply(web, asUser)
	signal(proxyredirect.GateOpen, "refused")
	l.apply(web, Host{Sidecar: me, Users: []uint32{me}}) // the test has one user
	for range 2 {
		signal(proxyredirect.GateOpen, "peer")
		signal(proxyredirect.GateOpen, "peer")
		signal(proxyredirect.GateClose, "refused")
	}
}

func TestSidecarReachesItsApplication(t *testing.T) {
	l := newLab(t)
	l.serve("app", ":80", "127.0.0.1:5432")
	local := db
	local.Loopback = true
	l.apply(web, asSidecar)
	l.apply(local, asSidecar)
	for address, want := range map[string]string{"10.9.0.1:80": "app 127.0.0.6", "10.9.0.1:5432": "app 127.0.0.1"} {
		if got := greeting("tcp", &net.TCPAddr{IP: toApplication.AsSlice()}, address); got != want {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}

func TestQueryDoesNotInheritThePathOfItsSourcePort(t *testing.T) {
	l := newLab(t)
	l.onPeer(func() { l.serveUDP("upstream", peerIP+":53") })
	l.sidecar(web)
	for i, step := range []struct {
		host Host
		want string
	}{{asSidecar, "upstream"}, {asUser, "web-dns"}, {asOther, "upstream"}, {asUser, "web-dns"}} {
		l.apply(web, step.host)
		if got := greeting("udp", &net.UDPAddr{Port: 40000}, peerIP+":53"); got != step.want {
			t.Errorf("query %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestOpenConnectionsSurviveInstallation(t *testing.T) {
	l := newLab(t)
	l.onPeer(func() { l.serve("peer", ":443") })
	l.serve("app", ":80")
	outbound, err := net.Dial("tcp", peerIP+":443")
	check(t, err)
	var inbound net.Conn
	l.onPeer(func() { inbound, err = net.Dial("tcp", machineIP+":80") })
	check(t, err)
	read(outbound)
	read(inbound)
	l.apply(web, asUser)
	for _, conn := range []net.Conn{outbound, inbound} {
		defer conn.Close()
		if fmt.Fprint(conn, "still"); read(conn) != "still" {
			t.Errorf("the connection to %s broke", conn.RemoteAddr())
		}
	}
}

func TestEachSidecarCanRevokeItsClients(t *testing.T) {
	l := newLab(t)
	for _, f := range []sidecarfile.File{web, db} {
		if err := Probe(f); err == nil {
			t.Errorf("%s finds rules before they are installed", f.Name)
		}
		l.sidecar(f)
		l.apply(f, asSidecar)
		check(t, Probe(f))
	}
	for _, address := range []string{"10.9.0.1:80", "10.9.0.1:5432"} {
		var conn net.Conn
		var err error
		l.onPeer(func() { conn, err = net.Dial("tcp", address) })
		check(t, err)
		defer conn.Close()
		read(conn)
		check(t, proxyredirect.Revoke(netip.MustParseAddrPort(conn.LocalAddr().String())))
		fmt.Fprint(conn, "more")
		if got := read(conn); !strings.Contains(got, "reset") {
			t.Errorf("%s: got %q, want a reset", address, got)
		}
	}
}

// With Loopback, NAT changes both addresses of the sidecar's connections.
func TestWebSocketServerFINWaitsForTheClient(t *testing.T) {
	l := newLab(t)
	listener, err := net.Listen("tcp4", ":80")
	check(t, err)
	defer listener.Close()
	for _, loopback := range []bool{false, true} {
		f := web
		f.Loopback = loopback
		l.apply(f, asSidecar)
		check(t, proxyredirect.HoldWebSocketFIN(tableNamed(tablePrefix+f.Name)))
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: toApplication.AsSlice()}, Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				check(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PRIORITY, ipstack.HTTPPriority))
			})
		}}
		proxy, err := dialer.Dial("tcp4", machineIP+":80")
		check(t, err)
		defer proxy.Close()
		server, err := listener.Accept()
		check(t, err)
		defer server.Close()
		fmt.Fprint(server, "HTTP/1.1 101 Switching Protocols\r\n\r\n\x88\x00")
		read(proxy)
		check(t, server.(*net.TCPConn).CloseWrite())
		check(t, proxy.SetDeadline(time.Now().Add(300*time.Millisecond)))
		if _, err := proxy.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("loopback %t: before the client's close frame: got %v, want a timeout", loopback, err)
		}
		check(t, proxy.SetDeadline(time.Now().Add(patience)))
		fmt.Fprint(proxy, "\x88\x80mask")
		if got := read(proxy); got != "failed: EOF" {
			t.Errorf("loopback %t: after the client's close frame: got %q, want EOF", loopback, got)
		}
	}
}

func TestRunRestoresItsTableAndRemoveLeavesNothing(t *testing.T) {
	l := newLab(t)
	var host atomic.Pointer[Host]
	host.Store(&asUser)
	ctx, cancel := context.WithCancel(t.Context())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		cfg := Config{File: web, Ready: func() { close(ready) }, Log: slog.New(slog.DiscardHandler)}
		ended <- run(ctx, cfg, func() (Host, error) { return *host.Load(), nil }, func(context.Context) error { _, err := addLink(web); return err })
	}()
	select {
	case <-ready:
	case err := <-ended:
		t.Fatal(err)
	}
	installed := func() bool { _, err := NewPlan(web, *host.Load()).installed(); return err == nil }
	for name, change := range map[string]func(*nftables.Conn){
		"flush ruleset": func(c *nftables.Conn) { c.FlushRuleset() },
		"flush chain": func(c *nftables.Conn) {
			c.FlushChain(&nftables.Chain{Table: tableNamed(tablePrefix + web.Name), Name: "inbound"})
		},
		"a saved ruleset": func(*nftables.Conn) {
			const script = `PATH=$PATH:/usr/sbin; saved=$(nft list ruleset); printf 'flush ruleset\n%s\n' "$saved" | nft -f -`
			if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		},
		"a new DNS server": func(*nftables.Conn) {
			host.Store(&Host{Sidecar: somebody, Users: asUser.Users, Nameservers: []netip.Addr{localhost}})
		},
	} {
		l.nft(change)
		l.await("the table after "+name, installed)
		l.await("the rules for WebSockets after "+name, func() bool {
			var rules []*nftables.Rule
			l.nft(func(c *nftables.Conn) {
				rules, _ = c.GetRules(tableNamed(tablePrefix+web.Name), &nftables.Chain{Name: "from_server"})
			})
			return len(rules) > 0 && slices.ContainsFunc(rules[0].Exprs, func(e expr.Any) bool { _, ok := e.(*expr.Match); return ok })
		})
	}
	cancel()
	check(t, <-ended)
	if !installed() {
		t.Error("the rules ended with the process")
	}
	check(t, Remove(web.Name))
	check(t, Remove(web.Name))
	var tables []*nftables.Table
	l.nft(func(c *nftables.Conn) { tables, _ = c.ListTables() })
	links, _ := netlink.LinkList()
	if routes, _ := netlink.RouteGet(net.IPv4(240, 240, 0, 9)); len(tables) > 0 || len(routes) > 0 || strings.Contains(fmt.Sprint(names(links)), "isth") {
		t.Errorf("left tables %v, routes %v and links %v", tables, routes, names(links))
	}
}

func names(links []netlink.Link) (all []string) {
	for _, link := range links {
		all = append(all, link.Attrs().Name)
	}
	return all
}
