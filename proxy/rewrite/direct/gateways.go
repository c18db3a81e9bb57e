package direct

import (
	"hash/crc32"
	"net/netip"
	"slices"
)

// maxAddresses limits the handshakes that an overloaded server gets for one connection.
const maxAddresses = 2

// Gateways are a member's addresses, in groups of decreasing preference.
type Gateways [][]netip.AddrPort

// choose returns the addresses for a slot. Envoy always starts with the first, so the key rotates each group.
func (g Gateways) choose(key string) (chosen []netip.AddrPort) {
	start := int(crc32.ChecksumIEEE([]byte(key)) >> 1)
	for _, group := range g {
		for i := range min(len(group), maxAddresses-len(chosen)) {
			chosen = append(chosen, group[(start+i)%len(group)])
		}
	}
	if len(chosen) > 0 && chosen[0].Addr().Is6() { // Envoy would prefer IPv4 whatever the order
		chosen = slices.DeleteFunc(chosen, func(at netip.AddrPort) bool { return at.Addr().Is4() })
	}
	return chosen
}
