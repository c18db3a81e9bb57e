package ipstack

import "net/netip"

// nat64 is the well-known prefix of IPv4 addresses behind a translator (RFC 6052).
var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// BehindNAT64 returns the IPv4 address to which a NAT64 gateway translates a, or else a. A guard judges that one.
func BehindNAT64(a netip.Addr) netip.Addr {
	if !nat64.Contains(a) {
		return a
	}
	return netip.AddrFrom4([4]byte(a.AsSlice()[12:]))
}
