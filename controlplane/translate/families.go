package translate

import (
	"net/netip"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/xds/hostload"
)

// families says whether a proxy handles IPv6 too. A proxy that does not gets no IPv6 address or range, because its kernel may lack
// IPv6. See docs/design/ipv6.md.
type families struct{ ipv6 bool }

func (f families) ranges(ipv4 netip.Prefix, ipv6 ...netip.Prefix) []netip.Prefix {
	if !f.ipv6 {
		ipv6 = nil
	}
	return slices.Concat([]netip.Prefix{ipv4}, ipv6)
}

func (f families) virtual() []netip.Prefix   { return f.ranges(mesh.Virtual, ipstack.Virtual6) }
func (f families) loopback() []netip.Prefix  { return f.ranges(loopback, ipstack.Own6...) }
func (f families) linkLocal() []netip.Prefix { return f.ranges(hostload.LinkLocal, ipstack.Link6...) }

// alsoAt opens a listener's port at an IPv6 address. That socket accepts no IPv4, so no client appears at a mapped address.
func (f families) alsoAt(l *listenerv3.Listener, address string) {
	if f.ipv6 {
		at := socketAddress(address, l.GetAddress().GetSocketAddress().GetPortValue())
		l.AdditionalAddresses = append(l.AdditionalAddresses, &listenerv3.AdditionalAddress{Address: at})
	}
}

// lookupFamily resolves a name in a cluster's primary family, and in the other one only if it has no such address.
func lookupFamily(stack ipstack.Stack) clusterv3.Cluster_DnsLookupFamily {
	switch stack {
	case ipstack.IPv6:
		return clusterv3.Cluster_AUTO
	case ipstack.Dual:
		return clusterv3.Cluster_V4_PREFERRED
	}
	return clusterv3.Cluster_V4_ONLY
}
