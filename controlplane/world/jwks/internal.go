package jwks

import (
	"net"
	"net/netip"

	"isthmus.dev/isthmus/mesh"
)

// Internal returns the addresses of this machine and of all east-west gateways, from which no keys are fetched. trust may be nil.
func Internal(trust *mesh.Trust) []netip.Addr {
	var out []netip.Addr
	own, _ := net.InterfaceAddrs() // without them there is nothing to reach either
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, prefix.Addr())
		}
	}
	if trust != nil {
		for _, m := range trust.Members {
			for _, g := range m.Gateways {
				out = append(out, g.Address.Addr())
			}
		}
	}
	return out
}
