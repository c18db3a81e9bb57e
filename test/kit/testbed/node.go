package testbed

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/internal/netns"
)

// The interfaces of a node, as package netns names them.
const (
	uplink    = "eth0"
	podBridge = "pods0"
)

// Network is a network namespace of the demo.
type Network struct {
	// Addr is a node's address on the link between clusters, or a pod's address.
	Addr netip.Addr

	file *os.File
}

// Node returns the network namespace of a cluster's node, where its gateways and its control plane run.
func (b *Bed) Node(tb testing.TB, cluster string) Network {
	tb.Helper()
	n := networkOf(tb, b.pid(tb, cluster+"/controlplane"))
	n.Do(tb, func() error {
		link, err := netlink.LinkByName(uplink)
		if err != nil {
			return err
		}
		addrs, err := netlink.AddrList(link, netlink.FAMILY_V4)
		if err != nil || len(addrs) != 1 {
			return errors.Join(err, fmt.Errorf("%s of %s has addresses %v, want one", uplink, cluster, addrs))
		}
		n.Addr, _ = netip.AddrFromSlice(addrs[0].IP.To4())
		return nil
	})
	return n
}

// networkOf returns the network namespace of one of the demo's processes. It rejects the test's own namespace.
func networkOf(tb testing.TB, pid int) Network {
	tb.Helper()
	f, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	check(tb, err)
	tb.Cleanup(func() { _ = f.Close() })
	theirs, err := f.Stat()
	check(tb, err)
	own, err := os.Stat("/proc/self/ns/net")
	check(tb, err)
	if os.SameFile(theirs, own) {
		tb.Fatalf("process %d is not in a network namespace of the demo", pid)
	}
	return Network{file: f}
}

// Do runs f in the namespace. Sockets that f opens stay there; goroutines that it starts run outside.
func (n Network) Do(tb testing.TB, f func() error) {
	tb.Helper()
	check(tb, netns.OnThread(func() error {
		if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter a network namespace of the demo (run as root, or under `unshare -Ur`): %w", err)
		}
		return f()
	}))
}

// PlainPod attaches a pod without a sidecar to a node, for control connections that the mesh does not handle.
// A node can have one.
func (n Network) PlainPod(tb testing.TB) Network {
	tb.Helper()
	pod := Network{Addr: netip.MustParseAddr("10.244.255.2")} // far above the addresses that the demo assigns
	check(tb, netns.OnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			pod.file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	}))
	tb.Cleanup(func() { _ = pod.file.Close() })
	n.Do(tb, func() error {
		bridge, err := netlink.LinkByName(podBridge)
		if err != nil {
			return err
		}
		return netlink.LinkAdd(&netlink.Veth{
			LinkAttrs: netlink.LinkAttrs{Name: "plain0", MasterIndex: bridge.Attrs().Index, Flags: net.FlagUp},
			PeerName:  uplink, PeerNamespace: netlink.NsFd(pod.file.Fd()),
		})
	})
	pod.Do(tb, func() error {
		link, err := netlink.LinkByName(uplink)
		if err != nil {
			return err
		}
		address := &net.IPNet{IP: pod.Addr.AsSlice(), Mask: net.CIDRMask(topology.PodBridge.Bits(), 32)}
		return errors.Join(
			netlink.AddrAdd(link, &netlink.Addr{IPNet: address}),
			netlink.LinkSetUp(link),
			netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}),
			netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: topology.PodBridge.Addr().AsSlice()}),
		)
	})
	return pod
}
