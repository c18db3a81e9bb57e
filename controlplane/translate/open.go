package translate

import (
	"fmt"
	"net/netip"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// inboundPassthrough is the application at a port that no service names, and the chain that leads there; Istio's name.
const inboundPassthrough = "InboundPassthroughCluster"

// closedChain begins the names of inbound chains that close every connection.
const closedChain = "closed"

// proxyPorts are those of the sidecar's own listeners. A connection passed through to one would return, without end.
var proxyPorts = []uint32{OutboundPort, InboundPort}

// loopback is never the original destination of a redirected connection from a well-behaved client.
var loopback = netip.MustParsePrefix("127.0.0.0/8")

// Open tells whether a workload takes clear text wherever nothing else is said, or on single ports: then those that no service names
// are reached as without a sidecar. Nobody could reach them in a form that proves who calls.
func Open(guard rule.Guard) bool {
	mode, _ := guard.Mode(0)
	return mode == rule.Permissive || len(guard.PortExceptions()) > 0
}

// open adds the chains for ports that no service names. Policies count there, too, and nothing is waited for: the server may speak first.
func (v *view) open(out Resources, l *listenerv3.Listener, w *mesh.Workload, named []*appPort, guard rule.Guard) {
	if at := slices.IndexFunc(l.ListenerFilters, func(f *listenerv3.ListenerFilter) bool { return f.Name == tlsInspector().Name }); at >= 0 {
		if l.ListenerFilters[at].FilterDisabled = otherPorts(named); len(named) == 0 {
			l.ListenerFilters = slices.Delete(l.ListenerFilters, at, at+1)
		}
	}
	proxy := tcpTo(inboundPassthrough, inboundPassthrough)
	proxy.AccessLog = reported(guard, connectionLine)
	counting(proxy, atServer(askedFor(mesh.TCP, inboundPassthrough)).unnamed().connections())
	passthrough := append(v.accessOfConnections(guard, inboundPassthrough), filter("envoy.filters.network.tcp_proxy", proxy))
	// Envoy closes a connection whose chain has no filters.
	add := func(name string, match *listenerv3.FilterChainMatch, filters []*listenerv3.Filter) {
		l.FilterChains = append(l.FilterChains, &listenerv3.FilterChain{Name: name, FilterChainMatch: match, Filters: filters})
	}
	usual, _ := guard.Mode(0)
	for _, port := range guard.PortExceptions() {
		switch match := (&listenerv3.FilterChainMatch{DestinationPort: u32(port)}); {
		case slices.Contains(proxyPorts, port), slices.ContainsFunc(named, func(p *appPort) bool { return p.number == port }):
		case usual == rule.Permissive:
			add(fmt.Sprintf("%s|%d", closedChain, port), match, nil)
		default:
			add(fmt.Sprintf("%s|%d", inboundPassthrough, port), match, passthrough)
		}
	}
	if usual == rule.Permissive {
		for _, port := range proxyPorts {
			add(fmt.Sprintf("%s|%d", closedChain, port), &listenerv3.FilterChainMatch{DestinationPort: u32(port)}, nil)
		}
		if !w.Address.IsLoopback() { // the agent's resolvers listen there, and applications that expect no remote clients
			ranges := []*corev3.CidrRange{{AddressPrefix: loopback.Addr().String(), PrefixLen: u32(uint32(loopback.Bits()))}}
			add(closedChain+"|loopback", &listenerv3.FilterChainMatch{PrefixRanges: ranges}, nil)
		}
		// Not the default chain: that would also get the connections to a named port that none of its chains accepts.
		add(inboundPassthrough, nil, passthrough)
	}
	out.add(xds.ClusterType, inboundPassthrough, &clusterv3.Cluster{
		Name:                 inboundPassthrough,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_ORIGINAL_DST},
		LbPolicy:             clusterv3.Cluster_CLUSTER_PROVIDED,
		ConnectTimeout:       duration(resilience.ConnectTimeout),
		CircuitBreakers:      resilience.Breakers(),
		UpstreamBindConfig:   inboundBind(0),
	})
}

// otherPorts matches connections to all other ports than these.
func otherPorts(ports []*appPort) *listenerv3.ListenerFilterChainMatchPredicate {
	var any []*listenerv3.ListenerFilterChainMatchPredicate
	for _, p := range ports {
		any = append(any, &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_DestinationPortRange{
			DestinationPortRange: &typev3.Int32Range{Start: int32(p.number), End: int32(p.number) + 1},
		}})
	}
	here := &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_OrMatch{
		OrMatch: &listenerv3.ListenerFilterChainMatchPredicate_MatchSet{Rules: any},
	}}
	if len(any) == 1 {
		here = any[0]
	}
	return &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_NotMatch{NotMatch: here}}
}
