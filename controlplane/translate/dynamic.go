package translate

import (
	"net/netip"
	"slices"
	"strconv"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	forwardv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/dynamic_forward_proxy/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/dynamic_forward_proxy/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	httpforwardv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/dynamic_forward_proxy/v3"
	httpstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	sniforwardv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/sni_dynamic_forward_proxy/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

// Hosts that a pattern means share a virtual address, so that a listener and rules are found as for any other host. Which of them is
// meant the client says, in the Host header or as the server name of its handshake: the sidecar resolves that name, and goes nowhere
// else than the pattern allows.

// Dynamic tells whether the server is the one that each client names.
func (h *Host) Dynamic() bool {
	return h != nil && h.Outside != nil && h.Outside.Resolution == mesh.Asked
}

// asked are the names that clients have asked for, with their addresses: one table in a proxy. None of them leads to the sidecar's own
// machine, to what is next to it, or back into the mesh.
func asked(stack ipstack.Stack) *cachev3.DnsCacheConfig {
	name, not, f := "outside", &matcherv3.AddressMatcher{}, families{stack.HasIPv6()}
	if f.ipv6 {
		name += "_" + string(stack) // Envoy rejects other settings under the name of a table that is still in use
	}
	multicast := f.ranges(netip.MustParsePrefix("224.0.0.0/4"), netip.MustParsePrefix("ff00::/8"))
	thisNetwork := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/8")}
	for _, network := range slices.Concat(thisNetwork, f.loopback(), f.linkLocal(), multicast, f.virtual()) {
		not.Ranges = append(not.Ranges, &xdscorev3.CidrRange{AddressPrefix: network.Addr().String(), PrefixLen: u32(uint32(network.Bits()))})
	}
	return &cachev3.DnsCacheConfig{
		Name: name, DnsLookupFamily: lookupFamily(stack), ResolvedAddressFilter: not, TypedDnsResolverConfig: sidecarsResolver(),
	}
}

// dynamicCluster makes a cluster one of the servers that clients name.
func dynamicCluster(stack ipstack.Stack) rule.Fragment {
	return rule.Encode(&clusterv3.Cluster{
		LbPolicy: clusterv3.Cluster_CLUSTER_PROVIDED,
		ClusterDiscoveryType: &clusterv3.Cluster_ClusterType{ClusterType: &clusterv3.Cluster_CustomClusterType{
			Name: "envoy.clusters.dynamic_forward_proxy",
			TypedConfig: pack(&forwardv3.ClusterConfig{
				ClusterImplementationSpecifier: &forwardv3.ClusterConfig_DnsCacheConfig{DnsCacheConfig: asked(stack)},
				AllowInsecureClusterOptions:    true, // whether a name is verified, and which, is said in package translate as for all others
			}),
		}},
	})
}

// nobodyAt is a cluster without endpoints.
func nobodyAt(name string) rule.Fragment {
	return rule.Encode(&clusterv3.Cluster{
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC}, LoadAssignment: &endpointv3.ClusterLoadAssignment{ClusterName: name},
	})
}

// dynamicHTTP resolves the host that a request is for. Its port is the one that the host has, whatever the request says.
func dynamicHTTP(m *hcmv3.HttpConnectionManager, p mesh.Port, stack ipstack.Stack) []rule.Filter {
	m.StripPortMode = &hcmv3.HttpConnectionManager_StripAnyHostPort{StripAnyHostPort: true}
	port := stateValue("envoy.upstream.dynamic_port", strconv.Itoa(int(p.TargetPort)))
	return []rule.Filter{
		{Place: rule.ResolvePlace, HTTP: httpFilter(setStateFilter, &httpstatev3.Config{OnRequestHeaders: []*setfilterstatev3.FilterStateValue{port}})},
		{Place: rule.ResolvePlace, HTTP: httpFilter("envoy.filters.http.dynamic_forward_proxy", &httpforwardv3.FilterConfig{
			ImplementationSpecifier: &httpforwardv3.FilterConfig_DnsCacheConfig{DnsCacheConfig: asked(stack)}, AllowDynamicHostFromFilterState: true,
		})},
	}
}

// domains are the hosts that requests may be for: the virtual address says which is meant, but for a pattern.
func (h *Host) domains() rule.Fragment {
	if !h.Dynamic() {
		return everyDomain
	}
	return rule.Encode(&routev3.VirtualHost{Domains: []string{string(h.Name)}, IncludeRequestAttemptCount: true})
}

// connections are the filters that share connections among Envoy clusters. Where one of those is of servers that clients name, the
// server name of the handshake is resolved first.
func connections(stat string, to []Resolved, count []*accesslogv3.AccessLog, log ...*accesslogv3.AccessLog) []*listenerv3.Filter {
	out := append(opaqueALPN(to), connectTo(stat, to, count, log...))
	at := slices.IndexFunc(to, func(r Resolved) bool { return r.Host.Dynamic() && r.Problem == "" })
	if at < 0 {
		return out
	}
	number, _, _, _ := ClusterParts(to[at].Cluster)
	port, _ := to[at].Host.Port(number)
	return append([]*listenerv3.Filter{filter("envoy.filters.network.sni_dynamic_forward_proxy", &sniforwardv3.FilterConfig{
		DnsCacheConfig: asked(to[at].Host.Self.Stack), PortSpecifier: &sniforwardv3.FilterConfig_PortValue{PortValue: port.TargetPort},
	})}, out...)
}
