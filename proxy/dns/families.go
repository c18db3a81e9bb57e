package dns

import (
	"net"
	"net/netip"

	wire "github.com/miekg/dns"

	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/dns/external"
)

// show gives the virtual IPs of a new table the form of the cluster's primary family.
func (t *table) show(stack ipstack.Stack) {
	if stack != ipstack.IPv6 {
		return
	}
	for name, address := range t.names {
		t.names[name] = stack.Shown(address)
	}
	for _, set := range t.sets {
		for i, address := range set {
			set[i] = stack.Shown(address)
		}
	}
}

// addressIn returns the address of an A or AAAA record. It is invalid for any other record.
func addressIn(record wire.RR) (address netip.Addr) {
	switch r := record.(type) {
	case *wire.A:
		address, _ = netip.AddrFromSlice(r.A.To4())
	case *wire.AAAA:
		address, _ = netip.AddrFromSlice(r.AAAA)
	}
	return address
}

// addressTypes returns the record types that a cluster can use, the preferred one first.
func addressTypes(stack ipstack.Stack) []uint16 {
	switch stack {
	case ipstack.IPv6:
		return []uint16{wire.TypeAAAA, wire.TypeA}
	case ipstack.Dual:
		return []uint16{wire.TypeA, wire.TypeAAAA}
	}
	return []uint16{wire.TypeA}
}

// entryForms returns the forms of an external name's virtual IP that a client gets. The kernel translates the packets that
// bypass the sidecar only within a family, so the form follows the name's real address if the pod has a route for it.
func (s *Server) entryForms(virtual netip.Addr, outcome external.Outcome) []netip.Addr {
	stack := s.config.IPStack
	usual, other := virtual, ipstack.ToIPv6(virtual)
	if stack == ipstack.IPv6 {
		usual, other = other, usual
	}
	to, _ := s.external.Load().At(virtual)
	switch {
	case !stack.HasIPv6() || stack.IsPrimary(to.Real):
	case to.Real.IsValid() && s.hasRoute(other):
		return []netip.Addr{other}
	case outcome == external.Failed && s.hasRoute(other): // the client's query for the usual form may find the real address
		return []netip.Addr{usual, other}
	}
	return []netip.Addr{usual}
}

// hasRoute connects a UDP socket, which sends nothing.
func hasRoute(to netip.Addr) bool {
	const discardPort = 9
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, discardPort)))
	return err == nil && conn.Close() == nil
}
