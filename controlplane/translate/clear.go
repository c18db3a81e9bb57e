package translate

import (
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	httpstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// A port that takes clear text, too, has a chain for connections that come from no sidecar: sidecars ask for a server name
// below the service's host, which nobody else does. Such callers have no identity, and are in this cluster, since others get in
// by gateways alone. So the lists of exports do not count for them, and policies do.

// silence is how long a port that takes clear text waits for the first byte of a connection: who says nothing waits for the
// server's first word, and is no sidecar.
const silence = time.Second

// sidecarNames are the server names that sidecars ask for at a port.
func sidecarNames(services []*mesh.Service) []string {
	var out []string
	for _, s := range services {
		out = append(out, "*."+string(s.Name.LocalHost()), "*."+string(s.Name.ClusterSetHost()))
	}
	return out
}

// clearChain takes every connection to a port that is from no sidecar; nil where the policies let in nobody without an identity.
// Where services speak HTTP and TCP on one port, clear text is HTTP: nothing tells it apart.
func (v *view) clearChain(p *appPort, guard rule.Guard, at place) *listenerv3.FilterChain {
	chain := &listenerv3.FilterChain{Name: p.name(p.protocols()[0]) + "clear", FilterChainMatch: &listenerv3.FilterChainMatch{DestinationPort: u32(p.number)}}
	if len(p.http()) > 0 {
		chain.Filters = clearHTTP(p, guard)
		return chain
	}
	if passes(guard, at, func(*rule.Callers) string { return never }) == never {
		return nil
	}
	stat := mesh.InboundStatName(p.number)
	proxy := tcpTo(stat, p.name(mesh.TCP))
	proxy.AccessLog = reported(guard, connectionLine)
	counting(proxy, atServer(p.asked(mesh.TCP)).unnamed().connections())
	chain.Filters = append(v.accessOfConnections(guard, stat), filter("envoy.filters.network.tcp_proxy", proxy))
	return chain
}

// clearHTTP asks the policies of the route. Who calls is an application, so it may steer nothing.
func clearHTTP(p *appPort, guard rule.Guard) []*listenerv3.Filter {
	m := connectionManager(mesh.InboundStatName(p.number), InboundName(p.number), guard.Paths)
	m.CommonHttpProtocolOptions.MaxHeadersCount, m.MaxRequestHeadersKb = u32(resilience.PassedHeaderFields), u32(resilience.PassedHeaderKB)
	m.EarlyHeaderMutationExtensions = sanitize(fromApplication())
	m.ForwardClientCertDetails = hcmv3.HttpConnectionManager_SANITIZE
	calls := atServer(p.asked(p.protocols()[0])).unnamed()
	m.AccessLog, m.Tracing = append(reported(guard, requestLine), calls.requests(len(p.services[mesh.GRPC]) > 0)...), calls.traced()
	m.HttpFilters = chain(append([]rule.Filter{
		{Place: rule.PeerPlace, HTTP: httpFilter(setStateFilter, &httpstatev3.Config{OnRequestHeaders: setPeer()})},
		{Place: rule.RouterPlace, HTTP: httpFilter(routerFilter, router())},
	}, accessFilters()...)...)
	return []*listenerv3.Filter{filter("envoy.filters.network.http_connection_manager", m)}
}
