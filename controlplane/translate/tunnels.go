package translate

import (
	"encoding/json"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// tunnels adds what the agent of an east-west gateway needs if its cluster has hubs, or offers ports as one. Members come and go
// without a change of the listener.
func (v *view) tunnels(out Resources, l *listenerv3.Listener, self *mesh.Member, offered tunnels.Ports) {
	config := tunnels.Config{Federation: v.trust.Federation, Self: v.self, Port: uint16(l.GetAddress().GetSocketAddress().GetPortValue())}
	for _, t := range self.Via {
		if _, trusted := v.trust.Member(t.Hub); trusted {
			config.Hubs = append(config.Hubs, tunnels.Hub{Name: t.Hub, Addresses: hostPorts(t.HubGateways)})
		}
	}
	if offered.Len() > 0 && len(self.Via) == 0 {
		config.Addresses = hostPorts(self.Gateways)
		config.Carried = slices.DeleteFunc(tunnels.CarriedBy(v.trust, v.self), func(c tunnels.Carried) bool { return !offered.Has(c.Port) })
		name := tunnels.ServerName(mesh.TrustDomainOf(v.self, v.trust.Federation))
		l.FilterChains = append(l.FilterChains, &listenerv3.FilterChain{
			Name:             tunnels.Cluster,
			FilterChainMatch: &listenerv3.FilterChainMatch{ServerNames: []string{name}, TransportProtocol: "tls"},
			Filters:          []*listenerv3.Filter{filter("envoy.filters.network.tcp_proxy", tcpTo(tunnels.Cluster, tunnels.Cluster))},
		})
	} else if len(config.Hubs) == 0 {
		return
	}
	text, _ := json.Marshal(config) // it has only strings and numbers
	c := emptyCluster(tunnels.Cluster)
	c.CircuitBreakers, c.ConnectTimeout = resilience.Breakers(), duration(resilience.GiveUpTimeout)
	c.Metadata = &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{
		tunnels.Cluster: {Fields: map[string]*structpb.Value{tunnels.ConfigField: structpb.NewStringValue(string(text))}},
	}}
	out.add(xds.ClusterType, tunnels.Cluster, c)
}

func hostPorts(gateways []mesh.Gateway) (out []string) {
	for _, g := range gateways {
		out = append(out, g.String())
	}
	return out
}
