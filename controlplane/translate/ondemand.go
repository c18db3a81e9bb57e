package translate

import (
	"net/netip"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	proxyfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	proxysocketv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/proxy_protocol/v3"
	rawv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

// OnDemand describes the catch-all listener of a sidecar whose agent can load hosts.
type OnDemand struct {
	Self       mesh.ClusterName
	Federation mesh.FederationName
	Closed     bool
	Dialled    *mesh.Dialled
	Ranges     *Ranges
	// Loaded are the headless endpoints to which the agent may return a connection; nil if it cannot load headless Services.
	// Unloaded sends it the connections to those that Dialled lacks; nil if Dialled has them all.
	Loaded   *mesh.Dialled
	Unloaded *Ranges
	// Load are the networks whose connections go to the agent if they have no listener. Without any, the way through the agent
	// still exists, so that the connections which took it stay open.
	Load []netip.Prefix
	// Except are addresses in those networks that are known to get no listener.
	Except []netip.Addr
	// Entries is set if ServiceEntries have virtual IPs. The agent replaces those with real addresses on unlisted ports.
	Entries bool
	// ByHost is set if the agent routes by Host and SNI, and NamedPorts are the ports on which it does.
	ByHost     bool
	NamedPorts []uint32
	// Features are those that the sidecar has announced.
	Features feature.Set
}

// Plain returns the catch-all listener of a sidecar whose agent cannot load hosts.
func (o OnDemand) Plain() xds.Resource { return resource(OutboundListener, o.catchAll()) }

func (o OnDemand) families() families { return families{o.Features.Has(feature.IPv6)} }

func (o OnDemand) catchAll() *listenerv3.Listener {
	l := o.catchAllListener(o.Dialled, o.Ranges)
	o.families().alsoAt(l, "::1")
	// Linux forgets the redirect of a half-closed connection after a minute or two without a packet. A later reply or close
	// would then be lost, and Envoy would keep the connection for ever.
	l.TcpKeepalive = resilience.TCPKeepalive()
	return l
}

// Resources returns the catch-all listener, and the resources that lead to the agent and back.
func (o OnDemand) Resources() Resources {
	out := Resources{}
	out.add(xds.ClusterType, xds.OnDemandCluster, agentCluster(xds.OnDemandCluster, mesh.OnDemandStat, corev3.ProxyProtocolConfig_V1))

	first := o.catchAll()
	first.FilterChains = append(first.FilterChains, agentChain())
	if o.Entries && len(o.Load) == 0 {
		o.Load = []netip.Prefix{mesh.Virtual}
	}
	// The branches for headless endpoints are more specific, and a ServiceEntry's range must not take a Service's traffic.
	list := first.FilterChainMatcher.GetMatcherList()
	before := len(list.Matchers)
	if o.Ranges != nil {
		before -= len(o.Ranges.branches)
	}
	if len(o.Load) > 0 {
		list.Matchers[0] = within(take(BlackHole), o.families().loopback()...) // virtual IPs are in Load
		list.Matchers = slices.Insert(list.Matchers, before, o.toAgent())
	}
	if o.Unloaded != nil {
		list.Matchers = slices.Insert(list.Matchers, before, o.Unloaded.branches...)
	}
	if o.ByHost {
		out.add(xds.ClusterType, hostload.Splitter, splitterCluster())
		out.add(xds.ListenerType, hostload.Splitter, splitterListener(o.Closed))
	}
	if o.ByHost && !o.Closed {
		addExternalHTTP(out, first, o.families())
	}
	if o.ByHost && len(o.NamedPorts) > 0 {
		list.Matchers = append(list.Matchers, namedPorts(o.NamedPorts, o.families()))
	}
	out.add(xds.ListenerType, OutboundListener, first)

	loaded := &listenerv3.Listener{DefaultFilterChain: agentChain()}
	if o.Loaded != nil { // it has a chain and a matcher even without endpoints, so that Envoy updates it in place
		same := o.catchAllListener(o.Loaded, nil)
		loaded.FilterChains, loaded.FilterChainMatcher = same.FilterChains, same.FilterChainMatcher
		loaded.FilterChainMatcher.GetMatcherList().Matchers[0] = within(take(BlackHole), o.families().loopback()...)
	}
	out.add(xds.ListenerType, xds.LoadedListener, fromAgent(loaded, xds.LoadedListener, xds.LoadedSocket))
	var dialled *mesh.Dialled
	if o.Entries && o.Loaded == nil { // a real address may be that of a headless Service's pod
		dialled = o.Dialled
	}
	unlisted := o.catchAllListener(dialled, o.Ranges)
	out.add(xds.ListenerType, xds.UnlistedListener, fromAgent(unlisted, xds.UnlistedListener, xds.UnlistedSocket))
	return out
}

// toAgent matches the connections that the agent must look up.
func (o OnDemand) toAgent() *branch {
	load := o.Load
	if o.families().ipv6 {
		load = append(slices.Clip(load), ipstack.Virtual6)
	}
	b := within(take(xds.OnDemandCluster), load...)
	if len(o.Except) > 0 {
		var except []netip.Prefix
		for _, a := range o.Except {
			except = append(except, netip.PrefixFrom(a, a.BitLen()))
		}
		b.Predicate = bothHold(b.Predicate, negated(within(nil, except...).Predicate))
	}
	return b
}

// agentChain counts nothing, because the listener that finally gets the connection does.
func agentChain() *listenerv3.FilterChain {
	proxy := tcpTo(xds.OnDemandCluster, xds.OnDemandCluster)
	return &listenerv3.FilterChain{Name: xds.OnDemandCluster, Filters: []*listenerv3.Filter{filter("envoy.filters.network.tcp_proxy", proxy)}}
}

// fromAgent makes a listener restore a connection's addresses, and hand it to the listener of its destination if there is one.
func fromAgent(l *listenerv3.Listener, name, socket string) *listenerv3.Listener {
	l.Name, l.StatPrefix, l.Address = name, mesh.OutboundListeners, agentSocket(socket)
	l.Address.GetPipe().Mode = 0o600
	l.TrafficDirection, l.UseOriginalDst = corev3.TrafficDirection_OUTBOUND, yes()
	l.ListenerFilters = []*listenerv3.ListenerFilter{{
		Name:       "envoy.filters.listener.proxy_protocol",
		ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: pack(&proxyfilterv3.ProxyProtocol{})},
	}}
	return l
}

func agentCluster(name, stat string, header corev3.ProxyProtocolConfig_Version) *clusterv3.Cluster {
	socket := &proxysocketv3.ProxyProtocolUpstreamTransport{
		Config: &corev3.ProxyProtocolConfig{Version: header},
		TransportSocket: &corev3.TransportSocket{
			Name: "envoy.transport_sockets.raw_buffer", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: pack(&rawv3.RawBuffer{})},
		},
	}
	return &clusterv3.Cluster{
		Name:                 name,
		AltStatName:          stat,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout:       duration(resilience.GiveUpTimeout),
		CircuitBreakers:      resilience.Breakers(),
		LoadAssignment: &endpointv3.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
			LbEndpoints: []*endpointv3.LbEndpoint{lbEndpoint(agentSocket(xds.OnDemandSocket), "", nil, 1)},
		}}},
		TransportSocket: &corev3.TransportSocket{
			Name: "envoy.transport_sockets.upstream_proxy_protocol", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: pack(socket)},
		},
	}
}

// agentSocket is the address of a Unix socket whose directory the agent adds.
func agentSocket(name string) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: name}}}
}
