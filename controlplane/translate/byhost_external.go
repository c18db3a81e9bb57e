package translate

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	celv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/filters/cel/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// With routeByHost, Envoy passes HTTP for external names through by itself. The chains here need the HTTP inspector, so they
// match only in the agent's copies of the catch-all listener (proxy/ondemand).

const (
	// externalCluster and proxyCluster keep the client's address. The latter also keeps an absolute URL, for a forward proxy.
	externalCluster = hostload.Routes + "_external"
	proxyCluster    = hostload.Routes + "_proxy"
	// absoluteHeader marks a request with an absolute URL, the only kind for which Envoy's HTTP/1 codec sets a scheme.
	absoluteHeader = ownHeaders + "absolute"
)

// addExternalHTTP adds the chains to the catch-all listener, after those that the address selects. HTTP/1.0 may lack a Host, so
// it is left to the agent.
func addExternalHTTP(out Resources, catchAll *listenerv3.Listener, f families) {
	list := catchAll.FilterChainMatcher.GetMatcherList()
	for _, protocol := range []string{"http/1.1", "h2c"} {
		name := hostload.Routes + "|" + protocol
		chain := &listenerv3.FilterChain{Name: name, Filters: managed(externalManager(protocol))}
		catchAll.FilterChains = append(catchAll.FilterChains, chain)
		detected := bothHold(offers("'"+protocol+"'"), negated(isTLS()))
		list.Matchers = append(list.Matchers, when(bothHold(detected, notLinkLocal(f)), take(name)))
	}
	out.add(xds.RouteType, hostload.Routes, externalRoutes())
	out.add(xds.ClusterType, externalCluster, externalHTTPCluster(externalCluster))
	out.add(xds.ClusterType, proxyCluster, externalHTTPCluster(proxyCluster))
}

func externalManager(protocol string) *hcmv3.HttpConnectionManager {
	m := transparentManager(splitterStat, hostload.Routes)
	for _, upgrade := range []string{"spdy/3.1", "tcp"} { // of kubectl and Docker; Envoy has no wildcard
		m.UpgradeConfigs = append(m.UpgradeConfigs, &hcmv3.HttpConnectionManager_UpgradeConfig{UpgradeType: upgrade})
	}
	if protocol == "http/1.1" {
		mark := &corev3.HeaderValueOption{Header: &corev3.HeaderValue{Key: absoluteHeader, Value: "%REQ(:scheme)%"}}
		m.EarlyHeaderMutationExtensions = sanitize([]*mutationv3.HeaderMutation{{Action: &mutationv3.HeaderMutation_Append{Append: mark}}})
	}
	// A host's own listener counts the requests that go to the agent.
	external := &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ExtensionFilter{
		ExtensionFilter: &accesslogv3.ExtensionFilter{
			Name: "envoy.access_loggers.extension_filters.cel",
			ConfigType: &accesslogv3.ExtensionFilter_TypedConfig{
				TypedConfig: pack(&celv3.ExpressionFilter{Expression: "xds.route_name != '" + hostload.Splitter + "'"}),
			},
		},
	}}
	calls := atCaller(askedFor(mesh.HTTP, Passthrough))
	calls.slow = traffic.Never
	logs := calls.requests(false)
	for _, log := range logs {
		log.Filter = both(log.Filter, external)
	}
	reportStreams(m, logs...)
	m.HttpFilters = withTwinLoader(m.HttpFilters)
	return m
}

// externalRoutes send the agent the names in the first virtual host, and those without a dot.
func externalRoutes() *routev3.RouteConfiguration {
	having := func(header *routev3.HeaderMatcher) *routev3.RouteMatch {
		match := rule.AnyPath()
		match.Headers = []*routev3.HeaderMatcher{header}
		return match
	}
	toAgent := func(match *routev3.RouteMatch) *routev3.Route {
		route := untimedRoute(match, hostload.Splitter)
		route.Name = hostload.Splitter
		return route
	}
	tunnel := untimedRoute(rule.Connect(), externalCluster)
	tunnel.GetRoute().UpgradeConfigs = enableConnect()
	absolute := untimedRoute(having(&routev3.HeaderMatcher{Name: absoluteHeader}), proxyCluster)
	absolute.RequestHeadersToRemove = []string{absoluteHeader}
	dot := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Contains{Contains: "."}}
	short := having(&routev3.HeaderMatcher{
		Name: ":authority", InvertMatch: true, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: dot},
	})
	return &routev3.RouteConfiguration{Name: hostload.Routes, IgnorePortInHostMatching: true, VirtualHosts: []*routev3.VirtualHost{
		{Name: "hosts", Domains: []string{"*.svc"}, Routes: []*routev3.Route{tunnel, absolute, toAgent(rule.AnyPath())}},
		{
			Name: "external", Domains: []string{"*"},
			Routes: []*routev3.Route{tunnel, absolute, toAgent(short), untimedRoute(rule.AnyPath(), externalCluster)},
		},
	}}
}

func externalHTTPCluster(name string) *clusterv3.Cluster {
	c, options := originalDestination(), clientsProtocol()
	options.GetUseDownstreamProtocolConfig().HttpProtocolOptions.SendFullyQualifiedUrl = name == proxyCluster
	c.Name, c.AltStatName = name, Passthrough
	c.TypedExtensionProtocolOptions = map[string]*anypb.Any{string(proto.MessageName(options)): pack(options)}
	return c
}
