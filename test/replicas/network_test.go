//go:build e2e

// Package replicas tests a control plane with three replicas on plain machines, with real etcd members, agents and Envoys.
//
// The tests run in namespaces of their own, where each process has a network namespace on a shared bridge.
// Those named TestSurvives take minutes, and `make test-replicas` runs them.
package replicas

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/demo/sandbox/sandboxtest"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/internal/netns"
	"isthmus.dev/isthmus/test/kit/etcdtest"
	"isthmus.dev/isthmus/test/kit/replicaset"
)

func TestMain(m *testing.M) { sandboxtest.Main(m) }

// bridgeAddress is the test process's own, through which machines reach etcd.
var bridgeAddress = netip.MustParsePrefix("10.77.0.1/16")

// bridge connects the machines of all tests.
var bridge struct {
	sync.Mutex
	link *netns.Link
	last netip.Addr
}

// uplink is a machine's interface, as package netns names it.
const uplink = "eth0"

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// startBridge creates the bridge unless it exists. The caller holds its lock.
func startBridge(tb testing.TB) {
	tb.Helper()
	if bridge.link != nil {
		return
	}
	own, err := netns.Current()
	check(tb, err)
	bridge.link, err = netns.NewLink(own, bridgeAddress)
	check(tb, err)
	check(tb, own.SetSysctls(map[string]string{"ipv4/conf/all/route_localnet": "1"}))
	bridge.last = bridgeAddress.Addr()
}

// startEtcd starts three etcd members on the test process's loopback interface.
func startEtcd(tb testing.TB) *etcdtest.Cluster {
	tb.Helper()
	bridge.Lock()
	defer bridge.Unlock()
	startBridge(tb) // also brings the loopback interface up
	return etcdtest.StartCluster(tb)
}

// newMachine attaches a network namespace to the bridge.
func newMachine(tb testing.TB) replicaset.Machine {
	tb.Helper()
	bridge.Lock()
	defer bridge.Unlock()
	startBridge(tb)
	bridge.last = bridge.last.Next()
	ip := bridge.last.As4()
	node, err := bridge.link.AddNode(fmt.Sprintf("%d-%d", ip[2], ip[3]), netip.PrefixFrom(bridge.last, bridgeAddress.Bits()), topology.PodBridge)
	check(tb, err)
	tb.Cleanup(func() { _ = node.Close() })
	m := replicaset.Machine{IP: bridge.last, Network: node.Namespace}
	onUplink(tb, m, func(index int) error {
		return netlink.RouteAdd(&netlink.Route{LinkIndex: index, Gw: bridgeAddress.Addr().AsSlice()})
	})
	return m
}

func onUplink(tb testing.TB, m replicaset.Machine, f func(index int) error) {
	tb.Helper()
	check(tb, m.Network.Do(func() error {
		link, err := netlink.LinkByName(uplink)
		if err != nil {
			return err
		}
		return f(link.Attrs().Index)
	}))
}

// routeToEtcd sends a machine's packets for etcd's loopback address to the test process.
func routeToEtcd(tb testing.TB, m replicaset.Machine, etcd *etcdtest.Cluster) {
	tb.Helper()
	endpoint, err := url.Parse(etcd.Endpoints[0]) // the members share an IP address
	check(tb, err)
	check(tb, m.Network.SetSysctls(map[string]string{"ipv4/conf/all/route_localnet": "1"}))
	onUplink(tb, m, func(index int) error {
		return netlink.RouteAdd(&netlink.Route{
			Table: unix.RT_TABLE_LOCAL, LinkIndex: index, Gw: bridgeAddress.Addr().AsSlice(), Src: m.IP.AsSlice(),
			Dst: &net.IPNet{IP: net.ParseIP(endpoint.Hostname()), Mask: net.CIDRMask(32, 32)},
		})
	})
}

// drop silently loses a machine's packets to an address, by sending them to a MAC address that does not exist.
func drop(tb testing.TB, from replicaset.Machine, to netip.Addr) (restore func()) {
	tb.Helper()
	entry := &netlink.Neigh{State: netlink.NUD_PERMANENT, IP: to.AsSlice(), HardwareAddr: net.HardwareAddr{2, 0xff, 0xff, 0xff, 0xff, 0xff}}
	onUplink(tb, from, func(index int) error {
		entry.LinkIndex = index
		return netlink.NeighSet(entry)
	})
	return func() { onUplink(tb, from, func(int) error { return netlink.NeighDel(entry) }) }
}

// partition loses all packets between two machines.
func partition(tb testing.TB, a, b replicaset.Machine) (restore func()) {
	tb.Helper()
	ab, ba := drop(tb, a, b.IP), drop(tb, b, a.IP)
	return func() { ab(); ba() }
}

// partitionFromEtcd loses all packets between a machine and etcd.
func partitionFromEtcd(tb testing.TB, m replicaset.Machine) (restore func()) {
	tb.Helper()
	out := drop(tb, m, bridgeAddress.Addr())
	back := &netlink.Route{Type: unix.RTN_BLACKHOLE, Dst: &net.IPNet{IP: m.IP.AsSlice(), Mask: net.CIDRMask(32, 32)}}
	check(tb, netlink.RouteAdd(back))
	return func() {
		check(tb, netlink.RouteDel(back))
		out()
	}
}
