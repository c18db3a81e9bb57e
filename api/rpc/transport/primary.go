package transport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
)

// ErrNoAddress means that this machine has no IPv4 address but loopback and link-local ones.
var ErrNoAddress = errors.New("this machine has no IPv4 address that other machines can reach")

// PrimaryAddress returns the IPv4 address at which other machines most likely reach this one: that of the interface with the
// default route, or else of the first interface that has one.
func PrimaryAddress() (netip.Addr, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list the network interfaces: %w", err)
	}
	routes, _ := os.ReadFile("/proc/net/route") // without it, no interface is preferred
	if preferred, err := net.InterfaceByName(defaultInterface(string(routes))); err == nil {
		interfaces = append([]net.Interface{*preferred}, interfaces...)
	}
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil || i.Flags&net.FlagUp == 0 {
			continue
		}
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
				return p.Addr(), nil
			}
		}
	}
	return netip.Addr{}, ErrNoAddress
}

// defaultInterface returns the interface of the first default route in /proc/net/route, which lists the lowest metric first.
func defaultInterface(routes string) string {
	const destination, mask = 1, 7
	for line := range strings.Lines(routes) {
		if f := strings.Fields(line); len(f) > mask && f[destination] == "00000000" && f[mask] == "00000000" {
			return f[0]
		}
	}
	return ""
}
