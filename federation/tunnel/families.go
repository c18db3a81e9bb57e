package tunnel

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
)

// FixNoPath is the hint for two members that share no IP family.
const FixNoPath = "give the east-west gateways dual-stack load balancers, or put both clusters behind a dual-stack member " +
	"with 'isthmus cluster set-gateway --via HUB'; with DNS64, an IPv6 cluster also reaches an IPv4 gateway that has a DNS name"

// Host is the addresses of this host's interfaces.
type Host []netip.Addr

// ThisHost returns no address if the interfaces cannot be listed.
func ThisHost() (h Host) {
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			h = append(h, p.Addr())
		}
	}
	return h
}

// has reports whether the host can dial out in a family. EKS gives IPv6 pods a link-local IPv4 address for that.
func (h Host) has(ipv6 bool) bool {
	return slices.ContainsFunc(h, func(a netip.Addr) bool {
		return a.Is6() == ipv6 && (a.IsGlobalUnicast() || a.Is4() && a.IsLinkLocalUnicast())
	})
}

// prefersIPv6 reports whether the host is in an IPv6 network, and has IPv4 at most for egress.
func (h Host) prefersIPv6() bool {
	return h.has(true) && !slices.ContainsFunc(h, func(a netip.Addr) bool { return a.Is4() && a.IsGlobalUnicast() })
}

// Lacks returns the family, "IPv4" or "IPv6", of all of a member's gateways if the host has only the other. Otherwise it returns "".
func (h Host) Lacks(gateways []mesh.Gateway) (family string) {
	for _, g := range gateways {
		a := g.Address.Addr().Unmap()
		if !a.IsGlobalUnicast() || h.has(a.Is6()) || !h.has(a.Is4()) || httpsproxy.Proxied(g.String()) {
			return ""
		}
		family = "IPv4"
		if a.Is6() {
			family = "IPv6"
		}
	}
	return family
}

// IsUnrouted reports whether a connection failed because this host has no route or no address in its IP family.
func IsUnrouted(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}
