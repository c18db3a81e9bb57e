package translate

import (
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	networkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Envoy authorizes a TCP connection once. The only way to end one that a new policy denies is to change its filter chain, which
// ends the chain's other connections too. A port therefore has several chains, each of which depends on as little as possible.
// A chain that the matcher does not select keeps the connections that it already has.

// Suffixes of the names of inbound filter chains.
const (
	localSuffix   = "local"    // for clients that use a name which only this cluster has
	inspectSuffix = "|inspect" // leads to the internal listener that detects HTTP
	loggedSuffix  = "|logged"  // has AUDIT or dry-run policies
)

// inboundTCP adds the mTLS filter chains for opaque connections. Exports and trust-domain links do not affect the clients of a
// Service's local name, so those have chains of their own.
func (in *inbound) inboundTCP(p *appPort) *choice {
	both := in.withIstio()
	if in.inspects(p) {
		both.forPlaintext(p.number).forExports(p, p.tcp()).inspectPort(p, both.callers(p.tcp(), nil))
	}
	exported := in.exportChains(p, in.callers(p.tcp(), nil))
	local := in.opaqueChains(p, p.name(mesh.TCP)+localSuffix, in.callers(nil, nil))
	branches := []*branch{when(inputContains(&networkv3.ServerNameInput{}, ".svc.cluster.local"), local)}
	if in.trust.IstioGateways != nil { // Istio's gateway knows only the local name
		branches = append([]*branch{when(isBridged(), exported)}, branches...)
	}
	if both.istio != "" {
		branches = append(both.istioChains(p), branches...)
	}
	return nested(firstOf(exported, branches...))
}

// opaqueChains adds the chains for some callers. Policies apply there, or at the port's internal listener.
func (in *inbound) opaqueChains(p *appPort, name string, c callers) *choice {
	at, stat := in.at(p.number), mesh.InboundStatName(p.number)
	allowed := filter(networkRBACFilter, &rbacv3.RBAC{StatPrefix: stat, Rules: in.rbac(c)})
	direct := func(name string, g rule.Guard) *choice {
		proxy := proxyAfterHandshake(stat, p.name(mesh.TCP))
		calls := atServer(p.asked(mesh.TCP)).unsaid()
		proxy.AccessLog = append(proxy.AccessLog, connectionPolicyLogs(g, calls)...)
		counting(proxy, calls.connections())
		filters := []*listenerv3.Filter{filter("envoy.filters.network.set_filter_state", &statev3.Config{OnDownstreamTlsHandshake: setPeer()}), allowed}
		filters = append(append(filters, in.accessOfConnections(g, stat)...), filter("envoy.filters.network.tcp_proxy", proxy))
		admitted := func(g rule.Guard) *matcherv3.StringMatcher { return in.admitted(c, g, at) }
		return byAddress(g, name, admitted, func(name string, admitted *matcherv3.StringMatcher) *choice {
			return in.mtlsChain(name, in.inboundTCPContext(c, admitted), filters)
		})
	}
	if !in.inspects(p) {
		return in.withPolicies(p.number, name, direct)
	}
	if !in.httpGuard(p).closes {
		in.withPolicies(p.number, name, direct) // for the connections that are older than the HTTP policy
	}
	proxy := filter("envoy.filters.network.tcp_proxy", proxyAfterHandshake(InsideName(p.number), InsideName(p.number)))
	return in.mtlsChain(name+inspectSuffix, in.inboundTCPContext(c, in.exportedTo(c)), []*listenerv3.Filter{keepConnection(true), allowed, proxy})
}

// proxyAfterHandshake connects only for clients that pass the TLS handshake, and reports their connections to the agent.
func proxyAfterHandshake(stat, cluster string) *tcpproxyv3.TcpProxy {
	proxy := tcpTo(stat, cluster)
	proxy.UpstreamConnectMode, proxy.MaxEarlyDataBytes = tcpproxyv3.UpstreamConnectMode_ON_DOWNSTREAM_TLS_HANDSHAKE, wrapperspb.UInt32(0)
	reportTCP(proxy)
	return proxy
}

// withPolicies is [withLogging] with the policies of one port.
func (in *inbound) withPolicies(port uint32, name string, add func(name string, g rule.Guard) *choice) *choice {
	return withLogging(connectionGuard(in.guard, []uint32{port}), name, add)
}
