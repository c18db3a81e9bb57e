package testbed

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
)

// AddAddress gives a node one more address on the link between clusters, as a load balancer in front of its gateway would have.
func (n Network) AddAddress(tb testing.TB, address netip.Addr) {
	tb.Helper()
	n.changeAddress(tb, address, netlink.AddrAdd)
}

// RemoveAddress undoes AddAddress. Packets to the address are then lost, including those of open connections.
func (n Network) RemoveAddress(tb testing.TB, address netip.Addr) {
	tb.Helper()
	n.changeAddress(tb, address, netlink.AddrDel)
}

func (n Network) changeAddress(tb testing.TB, address netip.Addr, change func(netlink.Link, *netlink.Addr) error) {
	tb.Helper()
	n.Do(tb, func() error {
		link, err := netlink.LinkByName(uplink)
		if err != nil {
			return err
		}
		return change(link, &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(32, 32)}})
	})
}
