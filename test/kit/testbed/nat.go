package testbed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/demo/control"
)

// NAT is a demo whose cluster west drops every inbound connection, and is carried by east. Clients run in north.
type NAT struct {
	*Bed
	// Dir is the demo's directory.
	Dir string
	// Hub and Member are the second gateways of east and west. Each runs in a pod, behind its node's NAT.
	Hub, Member *Gateway

	bin        string
	east, west Network
}

// programs is the wrapper of a control plane or proxy: north has its own release, and the flags are for the other clusters.
const programs = "#!/bin/sh\ncase \"$*\" in */north/*) exec %[1]q \"$@\" %[2]s;; esac\nexec %[3]q \"$@\" %[4]s\n"

// StartNAT starts the demo with the programs in bin. north runs those in older, or is a second hub if that is empty.
func StartNAT(tb testing.TB, bin, older string) *NAT {
	tb.Helper()
	n := &NAT{Dir: filepath.Join(tb.TempDir(), "demo"), bin: bin}
	wrappers := tb.TempDir()
	cli, err := os.ReadFile(filepath.Join(bin, "isthmus")) // it finds the other programs beside its own file
	check(tb, err)
	check(tb, os.WriteFile(filepath.Join(wrappers, "isthmus"), cli, 0o755))
	for name, flags := range map[string]string{"isthmus-controlplane": "--hub-ports=15500-15501", "isthmus-proxy": ""} {
		north, northFlags := filepath.Join(older, name), ""
		if older == "" {
			north, northFlags = filepath.Join(bin, name), flags
		}
		script := fmt.Sprintf(programs, north, northFlags, filepath.Join(bin, name), flags)
		check(tb, os.WriteFile(filepath.Join(wrappers, name), []byte(script), 0o755))
	}
	demo := func(args ...string) {
		args = append([]string{"demo", "--dir", n.Dir}, args...)
		if out, err := exec.CommandContext(context.Background(), filepath.Join(wrappers, "isthmus"), args...).CombinedOutput(); err != nil {
			tb.Fatalf("isthmus %s: %v\n%s", args, err, out)
		}
	}
	tb.Cleanup(func() { demo("down") })
	demo("up", "--detach", "--clusters", "3", "--no-app", "--envoy", filepath.Join(bin, "../.tools/envoy"))
	n.Bed = New(tb, n.Dir)
	n.east, n.west = n.Node(tb, "east"), n.Node(tb, "west")
	n.west.nft(tb, `table ip firewall { chain in { type filter hook prerouting priority 0; iif eth0 ct state != established drop; }; }`)
	n.Await(tb, "west", "via east", "cluster", "set-gateway", "--via", "east")
	n.Hub, n.Member = n.secondGateway(tb, "east", n.east), n.secondGateway(tb, "west", n.west)
	n.Await(tb, "west", `(?m)^ok +tunnel`, "check")
	n.Await(tb, "east", `(?m)^ok +hub: this hub carries west`, "check")
	return n
}

// Await repeats a command in a cluster until its output matches.
func (n *NAT) Await(tb testing.TB, cluster, pattern string, args ...string) {
	tb.Helper()
	args = append([]string{"--dir", n.Dir, "--cluster", cluster}, args...)
	for deadline := time.Now().Add(waitLimit / 2); ; time.Sleep(300 * time.Millisecond) {
		out, err := exec.CommandContext(tb.Context(), filepath.Join(n.bin, "isthmus"), args...).CombinedOutput()
		if regexp.MustCompile(pattern).Match(out) {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatalf("isthmus %s: %v, want %q in:\n%s", strings.Join(args, " "), err, pattern, out)
		}
	}
}

func (n Network) nft(tb testing.TB, rules string) {
	tb.Helper()
	n.Do(tb, func() error {
		command := exec.CommandContext(context.Background(), "nft", "-f", "-")
		command.Stdin, command.Stderr = strings.NewReader(rules), os.Stderr
		return command.Run()
	})
}

// Balance makes east's address a load balancer with source affinity. It sends new connections from these clusters to the second
// gateway, and all others to the first.
func (n *NAT) Balance(tb testing.TB, toSecond ...string) {
	tb.Helper()
	rules := ""
	for _, cluster := range toSecond {
		rules += fmt.Sprintf("ip saddr %s tcp dport 15443-15501 dnat to %s; ", n.Node(tb, cluster).Addr, n.Hub.pod.Addr)
	}
	n.east.nft(tb, "table ip lb; delete table ip lb; table ip lb { chain in { type nat hook prerouting priority -100; "+rules+"}; }")
}

// Repark restarts west's gateways in turn, so that their connections follow Balance.
func (n *NAT) Repark(tb testing.TB) {
	tb.Helper()
	n.do(tb, control.Restart, "west/gateway")
	n.Member.Stop(tb, syscall.SIGTERM)
	n.Member.Start(tb)
}

// ForgetMappings makes west's NAT lose all flows. With strict, it then drops their packets in both directions. Otherwise the
// next outbound packet restores a flow, as with Linux's defaults.
func (n *NAT) ForgetMappings(tb testing.TB, strict bool) {
	tb.Helper()
	n.west.nft(tb, `table ip strict { chain out { type filter hook postrouting priority 0; oif eth0 ct state invalid drop; }; }`)
	n.west.Do(tb, func() error {
		loose := map[bool]string{true: "0", false: "1"}[strict]
		if err := os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_loose", []byte(loose), 0); err != nil {
			return err
		}
		return netlink.ConntrackTableFlush(netlink.ConntrackTable)
	})
}

// MemberBytes returns the bytes that west's second gateway has sent and received, with all headers. It reaches its control plane
// over a Unix socket, so without clients these are the tunnel's.
func (n *NAT) MemberBytes(tb testing.TB) (bytes uint64) {
	tb.Helper()
	n.Member.pod.Do(tb, func() error {
		link, err := netlink.LinkByName(uplink)
		if err == nil {
			bytes = link.Attrs().Statistics.RxBytes + link.Attrs().Statistics.TxBytes
		}
		return err
	})
	return bytes
}

// Gateway is an east-west gateway that the demo does not supervise.
type Gateway struct {
	nat     *NAT
	cluster string
	pod     Network
	args    []string
	log     *os.File
	running *exec.Cmd
}

func (n *NAT) secondGateway(tb testing.TB, cluster string, node Network) *Gateway {
	tb.Helper()
	doc, err := n.control.Status(tb.Context())
	check(tb, err)
	g := &Gateway{nat: n, cluster: cluster, pod: node.PlainPod(tb)}
	for _, c := range doc.Clusters {
		if c.Name == cluster {
			g.args = []string{"gateway", "--run", filepath.Dir(c.Admin), "--dir", filepath.Join(tb.TempDir(), "state"),
				"--name", "gateway-2", "--envoy", filepath.Join(n.bin, "../.tools/envoy")}
		}
	}
	g.log, err = os.Create(filepath.Join(n.Dir, cluster, "log", "gateway-2.log"))
	check(tb, err)
	tb.Cleanup(func() {
		g.Stop(tb, syscall.SIGKILL)
		check(tb, g.log.Close())
		if text, err := os.ReadFile(g.log.Name()); err == nil && tb.Failed() {
			tb.Logf("%s:\n%s", g.log.Name(), text[max(0, len(text)-4000):])
		}
	})
	g.Start(tb)
	return g
}

// Launch starts the gateway.
func (g *Gateway) Launch(tb testing.TB) {
	tb.Helper()
	g.running = exec.CommandContext(context.Background(), filepath.Join(g.nat.bin, "isthmus-proxy"), g.args...)
	g.running.Stdout, g.running.Stderr = g.log, g.log
	g.pod.Do(tb, g.running.Start)
}

// Start starts the gateway, and waits until its control plane serves it.
func (g *Gateway) Start(tb testing.TB) {
	tb.Helper()
	g.Launch(tb)
	g.nat.Await(tb, g.cluster, `(?i)gateway-2 .*synced`, "proxy", "status")
}

// Stop sends a signal to the agent, and waits for its end. Envoy ends with it.
func (g *Gateway) Stop(tb testing.TB, signal syscall.Signal) {
	tb.Helper()
	if g.running != nil {
		check(tb, g.running.Process.Signal(signal))
		_, g.running = g.running.Wait(), nil // the status is the signal's
	}
}
