//go:build linux

package capture

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/mesh"
)

// loopbackIndex is the same in every network namespace.
const loopbackIndex = 1

// fallbackRoute leads to the virtual IPs on a machine without a default route, where connect(2) would fail before any nftables rule
// sees a packet. The kernel consults the table "default" last. The metric gives each sidecar its own route.
func fallbackRoute(sidecarName string) *netlink.Route {
	return &netlink.Route{
		Table: unix.RT_TABLE_DEFAULT, LinkIndex: loopbackIndex, Scope: netlink.SCOPE_LINK, Src: localhost.AsSlice(),
		Dst:      &net.IPNet{IP: mesh.Virtual.Addr().AsSlice(), Mask: net.CIDRMask(mesh.Virtual.Bits(), 32)},
		Priority: int(crc32.ChecksumIEEE([]byte(sidecarName))>>2) + 1,
	}
}

func addRoute(sidecarName string) error {
	if err := netlink.RouteAdd(fallbackRoute(sidecarName)); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a route to %s: %w", mesh.Virtual, err)
	}
	return nil
}

func removeRoute(sidecarName string) error {
	if err := netlink.RouteDel(fallbackRoute(sidecarName)); err != nil && !errors.Is(err, unix.ESRCH) {
		return explain(fmt.Errorf("delete the route to %s: %w", mesh.Virtual, err))
	}
	return nil
}
