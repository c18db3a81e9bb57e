//go:build integration

package redirect

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// networkWithIPv6 gives the pod fd00::10 and a default route to fd00::1.
func networkWithIPv6(t *testing.T, config Config) *remote {
	t.Helper()
	beside := network(t)
	beside.do(t, func() error { return addAddress("peer", "fd00::1/64") })
	plan, err := New(config)
	err = errors.Join(err, addAddress("eth0", "fd00::10/64"), netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP("fd00::1")}))
	for range 2 { // an init container may run again
		err = errors.Join(err, Apply(plan), HoldWebSockets(plan), AllowRevoke(config), TranslateExternal(config))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}
		_ = netlink.AddrDel(lo, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP("::6"))})
	})
	return beside
}

// greet answers each connection with a name and the client's address.
func greet(t *testing.T, name, address string) {
	t.Helper()
	listener, err := net.Listen("tcp6", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = fmt.Fprintln(conn, name, conn.RemoteAddr().(*net.TCPAddr).IP)
			_ = conn.Close()
		}
	}()
}

func askIPv6(address string, by caller) string {
	conn, err := dial("tcp6", address, by)
	if err != nil {
		return "error " + err.Error()
	}
	defer conn.Close()
	return firstLine(conn)
}

func TestKernelRedirectsIPv6ByTheSameRules(t *testing.T) {
	beside := networkWithIPv6(t, Config{
		IPv6: true, ExcludeInbound: []uint16{9090}, ExcludeOutbound: []uint16{5432}, DNSServers: []netip.Addr{netip.MustParseAddr("fd00::53")},
		ExcludeOutboundRanges: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001::/16")},
	})
	for name, address := range map[string]string{
		"outbound": "[::1]:15001", "inbound": "[::]:15006", "dns": "[::1]:15053", "application": "[::]:8080", "metrics": "[::]:9090",
	} {
		greet(t, name, address)
	}
	beside.do(t, func() error { greet(t, "remote", "[::]:8080"); greet(t, "database", "[::]:5432"); return nil })
	nat := VIPNAT{Mark: DefaultMark, Port: DefaultInboundPort}
	for _, address := range []string{"fd00::10", "fd00::1"} { // the name moves
		if err := nat.Set(netip.MustParseAddr("240.240.0.9"), netip.MustParseAddr(address), true); err != nil {
			t.Fatal(err)
		}
	}
	sidecars := caller{mark: DefaultMark}
	for _, c := range []struct {
		why, to string
		by      caller
		want    string
	}{
		{"the application's connection", "[fd00::1]:8080", caller{}, "outbound fd00::10"},
		{"a virtual IP in an excluded range", "[2001:2::f0f0:9]:80", caller{}, "outbound fd00::10"},
		{"an excluded port", "[fd00::1]:5432", caller{}, "database fd00::10"},
		{"an excluded port of a virtual IP", "[2001:2::f0f0:9]:5432", caller{}, "database fd00::10"},
		{"the pod's DNS server", "[fd00::53]:53", caller{}, "dns fd00::10"},
		{"within the pod", "[::1]:8080", caller{}, "application ::1"},
		{"the sidecar's connection", "[fd00::1]:8080", sidecars, "remote fd00::10"},
		{"the sidecar as its own peer", "[fd00::10]:8080", sidecars, "inbound fd00::10"},
		{"the sidecar to its application", "[fd00::10]:8080", caller{from: "::6"}, "application ::6"},
	} {
		if got := askIPv6(c.to, c.by); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
	for to, want := range map[string]string{"[fd00::10]:8080": "inbound fd00::1", "[fd00::10]:9090": "metrics fd00::1"} {
		beside.do(t, func() error {
			if got := askIPv6(to, caller{}); got != want {
				return fmt.Errorf("from outside to %s: got %q, want %q", to, got, want)
			}
			return nil
		})
	}
	out, err := exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; nft list ruleset ip6").CombinedOutput()
	for _, want := range []string{"ip6 saddr . tcp sport @young", "ip6 daddr ::6", "2001:2::f0f0:9 : fd00::1"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("nft lists no %q (error: %v):\n%s", want, err, out)
		}
	}
}

func TestKernelRevokesIPv6Connections(t *testing.T) {
	config := Config{IPv6: true}
	beside := networkWithIPv6(t, config)
	keepalive := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100}}
	inbound, err := keepalive.Listen(t.Context(), "tcp6", ":15006")
	if err != nil {
		t.Fatal(err)
	}
	defer inbound.Close()
	var client net.Conn
	beside.do(t, func() (err error) { client, err = dial("tcp6", "[fd00::10]:8080", caller{}); return err })
	defer client.Close()
	server, err := inbound.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	notice, err := dial("udp6", server.RemoteAddr().String(), caller{mark: DefaultMark})
	if err != nil {
		t.Fatal(err)
	}
	defer notice.Close()
	if err := errors.Join(revoke(notice), client.SetDeadline(time.Now().Add(patience))); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the revoked client got %v, want a reset", err)
	}
}

func TestIncludedRangesLeaveNoFamilyOpen(t *testing.T) {
	for ranges, want := range map[string]bool{"10.96.0.0/12": true, "10.96.0.0/12,fd00:96::/112": false, "": false} {
		pod, err := ParsePod([]string{"--user=1337", "--ip-stack=dual", "--include-outbound-ranges=" + ranges})
		if err != nil {
			t.Fatal(err)
		}
		plan, _ := pod.Plan(nil) // ParsePod has checked it
		if got := strings.Contains(plan.String(), "ip6 daddr ::/0 meta l4proto tcp redirect"); got != want {
			t.Errorf("with the ranges %q, all IPv6 is redirected: %v, want %v\n%s", ranges, got, want, plan)
		}
	}
	for _, args := range []string{
		"--exclude-outbound-ranges=fd00::/8", "--ip-stack=ipv6 --preserve-source", "--ip-stack=ipv6 --exclude-outbound-ranges=::ffff:0:0/96",
	} {
		if _, err := ParsePod(strings.Fields("--user=1337 " + args)); err == nil {
			t.Errorf("%s is accepted", args)
		}
	}
}
