package mesh

import (
	"net/netip"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// Gateway is where an east-west gateway is reached: at an address, or by a DNS name, as load balancers of some clouds are.
type Gateway struct {
	// Name is empty where an address was given.
	Name string
	// Address of one with a name has only a port until the name is looked up (federation/gateways/resolve).
	Address netip.AddrPort
}

// String is HOST:PORT, as the federation document has it.
func (g Gateway) String() string {
	if g.Name != "" {
		return g.Name + ":" + strconv.Itoa(int(g.Address.Port()))
	}
	return g.Address.String()
}

// IsGatewayAddress tells whether a gateway can be at an address.
func IsGatewayAddress(a netip.Addr) bool {
	return a.IsValid() && !a.IsUnspecified() && !a.IsMulticast() && a.Zone() == ""
}

// IsRemoteAddress reports whether a may be dialled on another cluster's word. Link-local and broadcast addresses and
// those of "this network" (0.0.0.0/8) lead to the dialler's own host or link. So do loopback addresses, which only a
// federation on one machine allows. An address behind NAT64 is judged as IPv4.
// [IsGatewayAddress] is wider: it describes what a federation document may contain.
func IsRemoteAddress(a netip.Addr, allowLoopback bool) bool {
	if !IsGatewayAddress(a) {
		return false
	}
	a = a.Unmap()
	if behind := ipstack.BehindNAT64(a); behind != a {
		return IsRemoteAddress(behind, false)
	}
	if a.Is4() && (a.As4()[0] == 0 || a.As4() == [4]byte{255, 255, 255, 255}) {
		return false
	}
	return !ipstack.IsLink(a) && !a.IsMulticast() && (!ipstack.IsOwn(a) || allowLoopback && a.IsLoopback())
}

// IsLoopback reports whether g has a loopback address or a name below localhost (RFC 6761, section 6.3).
func (g Gateway) IsLoopback() bool {
	return g.Address.Addr().Unmap().IsLoopback() || strings.HasSuffix(g.Name, ".localhost")
}
