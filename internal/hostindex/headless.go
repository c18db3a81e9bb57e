package hostindex

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"slices"
)

// HeadlessKey is the OnDemand resource that has [Headless] in JSON. An agent that subscribes to it loads headless Services on
// demand. Other agents get them all.
const HeadlessKey = "/headless"

// Headless has the endpoints with sidecars of each headless Service, by host. Each is an IPv4 address followed by a port.
type Headless map[string][]byte

const endpointSize = 6

// Add appends an endpoint. It ignores IPv6, which sidecars do not capture.
func (h Headless) Add(host string, at netip.AddrPort) {
	if at.Addr().Is4() {
		h[host] = binary.BigEndian.AppendUint16(append(h[host], at.Addr().AsSlice()...), at.Port())
	}
}

// Endpoints yields those of a host.
func (h Headless) Endpoints(host string) iter.Seq[netip.AddrPort] {
	return func(yield func(netip.AddrPort) bool) {
		for e := range slices.Chunk(h[host], endpointSize) {
			if len(e) < endpointSize || !yield(netip.AddrPortFrom(netip.AddrFrom4([4]byte(e)), binary.BigEndian.Uint16(e[4:]))) {
				return
			}
		}
	}
}
