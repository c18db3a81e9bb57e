package mesh

import (
	"net/netip"
	"strconv"
)

// Gateway is where an east-west gateway is reached: at an address, or by a DNS name, as load balancers of some clouds are.
type Gateway struct {
	// Name is empty where an address was given.
	Name string
	// Address of one with a name has only a port until the name is looked up (federation/resolve).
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
