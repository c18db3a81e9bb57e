package hostload

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"strings"
)

// HeadlessKey is the OnDemand resource that has [Headless] in JSON. An agent that subscribes to it loads headless Services on
// demand. Other agents get them all.
const HeadlessKey = "/headless"

// Headless has the endpoints with sidecars of each headless Service, by host. Each is an IPv4 address followed by a port.
// Those with IPv6 addresses are under the host with ipv6Suffix. Only an agent that announces IPv6 can read a table with them.
type Headless map[string][]byte

const (
	ipv6Suffix = "/ipv6"
	portSize   = 2
)

// Add appends an endpoint.
func (h Headless) Add(host string, at netip.AddrPort) {
	if h[host] == nil {
		h[host] = []byte{} // in JSON, nil would be no entry
	}
	if at.Addr().Is6() {
		host += ipv6Suffix
	}
	h[host] = binary.BigEndian.AppendUint16(append(h[host], at.Addr().AsSlice()...), at.Port())
}

// Hosts yields the hosts, in no order.
func (h Headless) Hosts() iter.Seq[string] {
	return func(yield func(string) bool) {
		for host := range h {
			if !strings.HasSuffix(host, ipv6Suffix) && !yield(host) {
				return
			}
		}
	}
}

// Endpoints yields those of a host.
func (h Headless) Endpoints(host string) iter.Seq[netip.AddrPort] {
	return func(yield func(netip.AddrPort) bool) {
		each := func(list []byte, size int) bool {
			for ; len(list) >= size+portSize; list = list[size+portSize:] {
				address, _ := netip.AddrFromSlice(list[:size]) // the size is valid
				if !yield(netip.AddrPortFrom(address, binary.BigEndian.Uint16(list[size:]))) {
					return false
				}
			}
			return true
		}
		_ = each(h[host], 4) && each(h[host+ipv6Suffix], 16)
	}
}
