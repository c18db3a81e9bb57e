package ipstack

import (
	"net/netip"
	"slices"
)

// A virtual IP is assigned, stored and named as an IPv4 address. Its IPv6 form has the same last 32 bits, in the benchmarking
// range that Istio uses too (RFC 5180). Only DNS responses, sockets and displays have that form.
var (
	Virtual4 = netip.MustParsePrefix("240.240.0.0/12")
	Virtual6 = netip.MustParsePrefix("2001:2::f0f0:0/108")
)

// ToIPv6 returns the IPv6 form of a virtual IP, and any other address unchanged.
func ToIPv6(a netip.Addr) netip.Addr {
	if !Virtual4.Contains(a) {
		return a
	}
	raw := Virtual6.Addr().As16()
	copy(raw[12:], a.AsSlice())
	return netip.AddrFrom16(raw)
}

// Stored undoes [ToIPv6], and unmaps an address.
func Stored(a netip.Addr) netip.Addr {
	if !Virtual6.Contains(a) {
		return a.Unmap()
	}
	return netip.AddrFrom4([4]byte(a.AsSlice()[12:]))
}

// Shown returns an address as the cluster's clients usually see it.
func (s Stack) Shown(a netip.Addr) netip.Addr {
	if s == IPv6 {
		return ToIPv6(a)
	}
	return a
}

// Source4 and Source6 are the addresses from which a sidecar calls its application, as Istio's does. Source6 is not ::1, which
// servers such as PostgreSQL trust. It exists only because the redirect adds it to the loopback interface.
var (
	Source4 = netip.MustParseAddr("127.0.0.6")
	Source6 = netip.MustParseAddr("::6")
)

// HTTPPriority is the SO_PRIORITY by which nftables rules tell a sidecar's HTTP/1.1 connections to its application from those
// that carry opaque bytes. Values up to 6 need no capability, and the kernel derives only even ones from IP_TOS.
const HTTPPriority = 3

// SourceFor returns the address from which a sidecar calls its application at to.
func SourceFor(to netip.Addr) netip.Addr {
	if to.Unmap().Is6() {
		return Source6
	}
	return Source4
}

// Own6 are the IPv6 ranges that lead to the dialler's own host. The first has ::, ::1 and Source6. A socket that connects to the
// second speaks IPv4, so that range would evade every guard of IPv4.
var Own6 = []netip.Prefix{netip.MustParsePrefix("::/96"), netip.MustParsePrefix("::ffff:0:0/96")}

// Link6 are the counterparts of 169.254.0.0/16: the link-local range, and the metadata servers of AWS and Google Cloud.
var Link6 = []netip.Prefix{
	netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("fd00:ec2::/32"), netip.MustParsePrefix("fd20:ce::254/128"),
}

// IsOwn reports whether an address is a loopback or unspecified one, or is in [Own6].
func IsOwn(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() || within(a, Own6) }

// IsLink reports whether an address is link-local, or is in [Link6].
func IsLink(a netip.Addr) bool { return a.IsLinkLocalUnicast() || within(a, Link6) }

func within(a netip.Addr, ranges []netip.Prefix) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(a.WithZone("")) })
}
