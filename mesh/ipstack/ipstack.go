// Package ipstack says which IP families a cluster's proxies carry, and what the mesh's own addresses are in each.
//
// See docs/design/ipv6.md.
//
// Each listener has a second socket for IPv6. One socket for both families would show IPv4 clients as mapped addresses, which IPv4
// ranges in policies do not match.
//
// Hops between Envoy and the agent stay on IPv4 loopback.
//
// DNS returns the form of the primary family. For a ServiceEntry's host it follows the real address instead, because the kernel can
// translate UDP and excluded ports only within a family.
package ipstack

import (
	"fmt"
	"net/netip"
)

// Stack is the IP families of a cluster's mesh. It is a flag's value.
type Stack string

// The stacks.
const (
	// IPv4 is the zero value. Sidecars reject their applications' TCP over IPv6.
	IPv4 Stack = ""
	// Dual carries both families, and IPv4 is primary.
	Dual Stack = "dual"
	// IPv6 carries both families, and IPv6 is primary. Pods may lack IPv4.
	IPv6 Stack = "ipv6"
)

// Flag is the flag of the proxy and its init container that takes a Stack. Injection omits it for IPv4.
const Flag = "ip-stack"

// Of returns the stack of a cluster from any address of its primary family, and from the Helm value dualStack.
func Of(primary netip.Addr, dual bool) Stack {
	switch {
	case primary.Unmap().Is6():
		return IPv6
	case dual:
		return Dual
	}
	return IPv4
}

// MarshalText implements encoding.TextMarshaler.
func (s Stack) MarshalText() ([]byte, error) { return []byte(s), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Stack) UnmarshalText(text []byte) error {
	switch read := Stack(text); read {
	case IPv4, Dual, IPv6:
		*s = read
	case "ipv4":
		*s = IPv4
	default:
		return fmt.Errorf("%q is not an IP stack: use ipv4, dual or ipv6", text)
	}
	return nil
}

// HasIPv6 reports whether proxies carry IPv6.
func (s Stack) HasIPv6() bool { return s != IPv4 }

// Carries reports whether an address is of a family that proxies carry. A mapped address, or one with a zone, is of none.
func (s Stack) Carries(a netip.Addr) bool {
	return a.Is4() || s.HasIPv6() && a.Is6() && !a.Is4In6() && a.Zone() == ""
}

// IsPrimary reports whether an address is of the primary family.
func (s Stack) IsPrimary(a netip.Addr) bool { return s.Carries(a) && a.Is6() == (s == IPv6) }

// Pick returns the addresses that the mesh uses of a pod or a Service. first is of the primary family if there is such an
// address, and second is of the other. Either can be invalid.
func (s Stack) Pick(addresses ...string) (first, second netip.Addr) {
	for _, text := range addresses {
		switch a, _ := netip.ParseAddr(text); {
		case s.IsPrimary(a):
			first = a
		case s.Carries(a):
			second = a
		}
	}
	if !first.IsValid() {
		return second, first
	}
	return first, second
}

// Wildcard returns the address at which a listener accepts all connections of the primary family.
func (s Stack) Wildcard() netip.Addr {
	if s == IPv6 {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}
