package hostload

import (
	"bytes"
	"crypto/sha256"
	"net/netip"
	"slices"
)

// This file has the conventions that let a sidecar's agent recognize names and addresses without the control plane.

// AliasRange is the part of the virtual IP range from which each agent assigns addresses to the names of wildcard hosts.
var AliasRange = netip.MustParsePrefix("240.255.192.0/18")

// ShortNamesKey is the OnDemand resource that has [ShortNames]. An agent gets it only if it subscribes.
const ShortNamesKey = "/short-names"

// ShortNames is the set of hosts whose short name, such as reviews.shop, could also be a public domain name. It holds
// hashes, because a sidecar may not see every host.
type ShortNames []byte

const hashSize = 4

// With returns the set with one more host. It may reuse the memory of s.
func (s ShortNames) With(host string) ShortNames {
	sum := sha256.Sum256([]byte(host))
	return append(s, sum[:hashSize]...)
}

// Excludes reports whether a host is certainly not in the set. A nil set is unknown, and excludes nothing.
func (s ShortNames) Excludes(host string) bool {
	want := ShortNames{}.With(host)
	for hash := range slices.Chunk(s, hashSize) {
		if bytes.Equal(hash, want) {
			return false
		}
	}
	return s != nil
}
