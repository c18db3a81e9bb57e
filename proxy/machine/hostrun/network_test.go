package hostrun

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	wire "github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netns"
	"isthmus.dev/isthmus/mesh"
)

const patience = 30 * time.Second

var machineAddress, neighborAddress = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

// newMachine links the test's namespace to a neighbor by the interface "uplink", without forwarding.
func newMachine(t *testing.T) (stateDir, *netns.Namespace) {
	must(t, writeSysctl(forwardingPath("all"), "0")) // a new namespace inherits the host's setting
	must(t, netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}))
	neighbor, err := netns.New(nil)
	must(t, err)
	t.Cleanup(func() { neighbor.Close() })
	link := netlink.NewVeth(netlink.NewLinkAttrs())
	link.Name, link.PeerName, link.PeerNamespace = "uplink", podInterface, netlink.NsFd(neighbor.FD())
	must(t, netlink.LinkAdd(link))
	must(t, configure("uplink", machineAddress))
	must(t, neighbor.Do(func() error { return configure(podInterface, neighborAddress) }))
	return stateDir(t.TempDir()), neighbor
}

func newNetwork(t *testing.T, state stateDir, name string) *network {
	c, err := state.claim(record{Name: name}.id())
	must(t, err)
	pod, err := netns.New(podSysctls)
	must(t, err)
	n := &network{claim: c, pod: pod, outside: &hostNetwork{}, servers: newServers()}
	t.Cleanup(func() { n.servers.stop(); pod.Close() })
	must(t, n.attach(machineAddress))
	return n
}

// tellAddress serves a port that responds with the client's address.
func tellAddress(t *testing.T, in *netns.Namespace, port string) {
	var l net.Listener
	must(t, in.Do(func() (err error) { l, err = net.Listen("tcp4", ":"+port); return err }))
	s := newServers()
	t.Cleanup(s.stop)
	s.accept(l, func(_ context.Context, conn net.Conn) {
		io.WriteString(conn, conn.RemoteAddr().(*net.TCPAddr).IP.String())
	})
}

// seenAs returns the response of tellAddress, or the error.
func seenAs(in *netns.Namespace, source, target string) string {
	var response []byte
	err := in.Do(func() error {
		conn, err := (&net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}).Dial("tcp4", target)
		if err == nil {
			defer conn.Close()
			response, err = io.ReadAll(conn)
		}
		return err
	})
	if err != nil {
		return err.Error()
	}
	return string(response)
}

func wantRestored(t *testing.T, state stateDir) {
	t.Helper()
	tables, err := (&nftables.Conn{}).ListTables()
	must(t, err)
	names, err := interfaceNames()
	must(t, err)
	files, err := os.ReadDir(string(state))
	must(t, err)
	if len(tables) > 0 || len(names) != 1 || len(files) != 1 || forwards("uplink") {
		t.Errorf("got %d tables, interfaces %v, files %v and forwarding %t; want only the uplink and the lock", len(tables), names, files, forwards("uplink"))
	}
}

func TestPublishedPortIsReachedFromEverywhere(t *testing.T) {
	isolated(t, func() {
		state, neighbor := newMachine(t)
		host, err := netns.Current()
		must(t, err)
		server, client := newNetwork(t, state, "server"), newNetwork(t, state, "client")
		must(t, server.publish(80))
		tellAddress(t, server.pod, "80")
		tellAddress(t, neighbor, "90")
		for _, when := range []string{"at first", "after a flush"} {
			for _, tc := range []struct {
				why                  string
				in                   *netns.Namespace
				source, target, want string
			}{
				{"another machine", neighbor, "", "192.0.2.1:80", "192.0.2.2"},
				{"a gateway on the host", host, "", "192.0.2.1:80", "192.0.2.1"},
				{"localhost", host, "", "127.0.0.1:80", server.rules.veth.host.String()},
				{"another workload", client.pod, "", "192.0.2.1:80", client.rules.veth.pod.String()},
				{"the workload itself", server.pod, "", "192.0.2.1:80", server.rules.veth.host.String()},
				{"its sidecar", server.pod, mesh.ApplicationSource, "192.0.2.1:80", mesh.ApplicationSource},
				{"outbound", client.pod, "", "192.0.2.2:90", "192.0.2.1"},
			} {
				if got := seenAs(tc.in, tc.source, tc.target); got != tc.want {
					t.Errorf("%s, %s: got %s, want the client address %s", tc.why, when, got, tc.want)
				}
			}
			conn := &nftables.Conn{}
			conn.FlushRuleset()
			must(t, errors.Join(conn.Flush(), server.repair(), client.repair()))
		}
		if err := client.publish(80); hint.CodeOf(err) != "in_use" {
			t.Errorf("publishing a port twice: got %v, want in_use", err)
		}
		if _, err := state.claim(server.claim.id); hint.CodeOf(err) != "already_exists" {
			t.Errorf("claiming a name twice: got %v, want already_exists", err)
		}
		must(t, errors.Join(client.claim.release(), state.sweep()))
		if got := seenAs(neighbor, "", "192.0.2.1:80"); got != "192.0.2.2" {
			t.Errorf("after another workload has ended: %s", got)
		}
		server.claim.lock.Close() // as a kill does
		must(t, state.sweep())
		wantRestored(t, state)
	})
}

func TestMachineThatBecomesRouterStaysOne(t *testing.T) {
	isolated(t, func() {
		state, _ := newMachine(t)
		n := newNetwork(t, state, "a")
		if forwards("all") || len(n.rules.restricted) != 1 {
			t.Errorf("got global forwarding %t and restrictions on %v, want only the uplink to forward", forwards("all"), n.rules.restricted)
		}
		must(t, errors.Join(writeSysctl(forwardingPath("all"), "1"), n.repair(), n.claim.release()))
		if !forwards("uplink") || len(n.rules.restricted) > 0 {
			t.Errorf("got forwarding %t and restrictions on %v, want the router left as it is", forwards("uplink"), n.rules.restricted)
		}
	})
}

func TestDNSReachesHostsLoopbackServer(t *testing.T) {
	isolated(t, func() {
		state, _ := newMachine(t)
		n := newNetwork(t, state, "a")
		udp, err := net.ListenPacket("udp4", "127.0.0.53:53")
		must(t, err)
		tcp, err := net.Listen("tcp4", "127.0.0.53:53")
		must(t, err)
		notFound := wire.HandlerFunc(func(w wire.ResponseWriter, q *wire.Msg) { w.WriteMsg(new(wire.Msg).SetRcode(q, wire.RcodeNameError)) })
		go wire.ActivateAndServe(nil, udp, notFound)
		go wire.ActivateAndServe(tcp, nil, notFound)
		must(t, n.servers.relayDNS(n.pod, n.outside.dialer(), func() []string { return []string{"127.0.0.9:53", "127.0.0.53:53"} })) // the first is down
		for _, network := range []string{"udp", "tcp"} {
			var response *wire.Msg
			must(t, n.pod.Do(func() (err error) {
				response, _, err = (&wire.Client{Net: network, Timeout: patience}).Exchange(new(wire.Msg).SetQuestion("a.test.", wire.TypeA), dnsRelay)
				return err
			}))
			if response.Rcode != wire.RcodeNameError {
				t.Errorf("over %s: got %s, want the host server's NXDOMAIN", network, wire.RcodeToString[response.Rcode])
			}
		}
	})
}

func TestResolverSocketsAreHidden(t *testing.T) {
	isolated(t, func() {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "stub-resolv.conf"), []byte("nameserver 127.0.0.53\n"), 0o644))
		must(t, os.WriteFile(filepath.Join(dir, "io.systemd.Resolve"), nil, 0o644))
		var out []byte
		must(t, netns.OnThread(func() (err error) {
			if err = hideResolvers([]string{dir, filepath.Join(dir, "missing")}); err == nil {
				out, err = exec.Command("sh", "-c", `cd "$0" && ls && cat *`, dir).Output()
			}
			return err
		}))
		if files, _ := os.ReadDir(dir); string(out) != "stub-resolv.conf\nnameserver 127.0.0.53\n" || len(files) != 2 {
			t.Errorf("the program sees %q and the host %v, want the socket hidden only from the program", out, files)
		}
	})
}

func TestKillAllSparesOtherNamespaces(t *testing.T) {
	isolated(t, func() {
		pod, err := netns.New(nil)
		must(t, err)
		inside, outside := exec.Command("sleep", "1000"), exec.Command("sleep", "1000")
		must(t, errors.Join(pod.Do(inside.Start), outside.Start(), killAll(pod.FD()), outside.Process.Signal(syscall.SIGTERM)))
		if got := errors.Join(inside.Wait(), outside.Wait()).Error(); got != "signal: killed\nsignal: terminated" {
			t.Errorf("got %q, want only the first killed", got)
		}
	})
}

func TestFreeSubnet(t *testing.T) {
	for routes, want := range map[string]string{
		"0.0.0.0/0 128.0.0.0/1":                                 "198.19.240.0/30",
		"198.19.240.0/30 198.19.240.6/32":                       "198.19.240.8/30",
		"198.18.0.0/15":                                         "172.30.240.0/30",
		"198.18.0.0/15 172.16.0.0/12 10.0.0.0/8 192.168.0.0/16": "invalid Prefix",
	} {
		var taken []netip.Prefix
		for route := range strings.FieldsSeq(routes) {
			taken = append(taken, netip.MustParsePrefix(route))
		}
		if got, err := freeSubnet(taken); got.String() != want || got.IsValid() != (err == nil) {
			t.Errorf("with routes %s: got %s, %v; want %s", routes, got, err, want)
		}
	}
}
