package testbed

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/test/kit/loadgen"
)

// CLI runs a command of isthmus in a cluster of the demo. The command must succeed.
type CLI func(cluster, stdin string, args ...string)

// Over returns a Mesh with another Remote service, whose port for requests has this name: "tcp", or one that declares no protocol.
func (m *Mesh) Over(tb testing.TB, port string, cli CLI) *Mesh {
	tb.Helper()
	other, name := *m, "over-"+port
	server := func(cluster string, n int) *Pod { return m.bed.Server(tb, cluster, name, fmt.Sprint(name, "-", n)) }
	other.Remote = Service{Name: name, Preferred: []*Pod{server("north", 1), server("north", 2)}, reconnects: port == "tcp"}
	other.fallback = server("west", 3)
	service := fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %[1]s, namespace: %s}, spec: {selector: {app: %[1]s}, "+
		"ports: [{name: %[3]s-web, port: %d}, {name: grpc, port: %d}, {name: tcp, port: %d}]}}",
		name, topology.Namespace, port, loadgen.HTTPPort, loadgen.GRPCPort, loadgen.TCPPort)
	for _, cluster := range []string{"west", "north"} {
		cli(cluster, service, "apply", "-f", "-")
	}
	return &other
}

// SecondAddress gives north's gateway another address, for good. Its scenario drops the packets to that address.
func (m *Mesh) SecondAddress(tb testing.TB, cli CLI) Scenario {
	tb.Helper()
	node := m.bed.Node(tb, "north")
	ip := node.Addr.As4()
	ip[3] += 20 // the nodes have consecutive addresses
	second := netip.AddrFrom4(ip)
	node.AddAddress(tb, second)
	cli("north", "", "cluster", "set-gateway", fmt.Sprint(node.Addr, ":", topology.GatewayPort), fmt.Sprint(second, ":", topology.GatewayPort))
	return m.all("one-lost", m.Remote, func(tb testing.TB) func() {
		node.RemoveAddress(tb, second)
		return func() { node.AddAddress(tb, second) }
	})
}

// Links give the only replica a round trip of 150 ms, and limit what the client sends to 2 Mbit/s.
func (m *Mesh) Links() []Scenario {
	return []Scenario{
		m.all("150-ms", m.Single, m.bed.Distant("north", "east", 150*time.Millisecond)),
		m.all("2-mbit", m.Single, m.Client.Narrow(2e6)),
	}
}

// Narrow limits what the pod sends, in bits per second. Its link queues 100 ms of that.
func (p *Pod) Narrow(bits uint32) Fault {
	return func(tb testing.TB) func() {
		n := p.Network(tb)
		var limit *netlink.Tbf
		n.Do(tb, func() (err error) {
			limit, err = limitRate(uplink, bits, 32<<10)
			return err
		})
		return func() { n.Do(tb, func() error { return netlink.QdiscDel(limit) }) }
	}
}
