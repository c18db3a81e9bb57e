package ondemand

import (
	"net/netip"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// inBothFamilies adds the IPv6 form of its addresses to a listener at a virtual IP, and to the copies of InspectStep. Many
// of those exist only in the agent, and the others are shared with sidecars that reject IPv6.
func inBothFamilies(_ *rewrite.Call, r xds.Resource) xds.Resource {
	if !ipstack.Virtual4.Contains(listenerAddress(r.Name).Addr()) && !strings.HasPrefix(r.Name, hostload.Routes+"_") {
		return r
	}
	return edited(r, func(m proto.Message) {
		l := m.(*listenerv3.Listener)
		addresses := []*corev3.Address{l.GetAddress()}
		for _, more := range l.GetAdditionalAddresses() {
			addresses = append(addresses, more.GetAddress())
		}
		for _, address := range addresses {
			ip, _ := netip.ParseAddr(address.GetSocketAddress().GetAddress())
			twin := ipstack.ToIPv6(ip)
			if ip.IsUnspecified() {
				twin = netip.IPv6Unspecified()
			}
			if twin != ip {
				at := netip.AddrPortFrom(twin, uint16(address.GetSocketAddress().GetPortValue()))
				l.AdditionalAddresses = append(l.AdditionalAddresses, &listenerv3.AdditionalAddress{Address: loopback.EnvoyAddress(at)})
			}
		}
	})
}
