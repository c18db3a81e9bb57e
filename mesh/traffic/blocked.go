package traffic

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Istio's names for the destinations of connections that match no host.
const (
	Passthrough = "PassthroughCluster" // forwarded to their original destination
	BlackHole   = "BlackHoleCluster"   // closed
)

// TagAddress is the IP:PORT of a connection that REGISTRY_ONLY blocked. Its series has that address as Service, and
// [BlackHole] as Backend.
const TagAddress = "address"

// readBlocked names the address of a blocked connection. It is written without colons, because a host cannot have any.
func (s *Series) readBlocked(address string) {
	if s.Service != BlackHole {
		return
	}
	if to, err := netip.ParseAddrPort(address); err == nil {
		ip := strings.ReplaceAll(to.Addr().WithZone("").String(), ":", "-")
		s.Service, s.Backend = mesh.Host(fmt.Sprintf("%s_%d", ip, to.Port())), BlackHole
	}
}

// DisplayName returns the host of a series for people: IP:PORT if it is a blocked address, and otherwise the host itself.
func DisplayName(host mesh.Host) string {
	if before, after, found := strings.Cut(string(host), "_"); found {
		ip, ipErr := netip.ParseAddr(strings.ReplaceAll(before, "-", ":"))
		port, portErr := strconv.ParseUint(after, 10, 16)
		if ipErr == nil && portErr == nil {
			return netip.AddrPortFrom(ip, uint16(port)).String()
		}
	}
	return string(host)
}
