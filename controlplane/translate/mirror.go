package translate

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// Envoy stops reading a request while its mirror does not accept the copy. Copies therefore pass an internal listener, each on
// its own connection, which Envoy closes as soon as its buffer is full.

const (
	// mirrorQueue names that listener and the Envoy cluster that leads to it.
	mirrorQueue = "mirror_queue"
	// mirrorHeader has the Envoy cluster that a copy is for.
	mirrorHeader = ownHeaders + "mirror"
	// A copy is dropped if it falls mirrorBacklog bytes behind, makes no progress for mirrorIdle, or exceeds maxMirrored at once.
	mirrorBacklog = 16 << 20
	mirrorIdle    = 15 * time.Second
	maxMirrored   = 1024
)

// mirrorTo returns the fields of a RequestMirrorPolicy that send the copies to an Envoy cluster.
func mirrorTo(cluster string) rule.Fragment {
	return rule.Encode(&routev3.RouteAction_RequestMirrorPolicy{
		Cluster: mirrorQueue, RequestHeadersMutations: setHeader(mirrorHeader, cluster),
	})
}

// addMirrorQueue adds the resources that [mirrorTo] refers to.
func addMirrorQueue(out Resources) {
	out.add(xds.ClusterType, mirrorQueue, &clusterv3.Cluster{
		Name:                 mirrorQueue,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		LoadAssignment: &endpointv3.ClusterLoadAssignment{
			ClusterName: mirrorQueue,
			Endpoints: []*endpointv3.LocalityLbEndpoints{{
				LbEndpoints: []*endpointv3.LbEndpoint{lbEndpoint(internalAddress(mirrorQueue, ""), "", nil, 1)},
			}},
		},
		// A copy must not wait for a connection, because that too stops the request.
		CircuitBreakers: &clusterv3.CircuitBreakers{Thresholds: []*clusterv3.CircuitBreakers_Thresholds{{
			MaxConnections: u32(resilience.Unlimited), MaxRequests: u32(maxMirrored),
		}}},
		TypedExtensionProtocolOptions:           appOptions(http1Only, rule.Protocols{}, 0),
		PerConnectionBufferLimitBytes:           u32(mirrorBacklog),
		PerConnectionBufferHighWatermarkTimeout: duration(time.Millisecond),
	})
	out.add(xds.ListenerType, mirrorQueue, &listenerv3.Listener{
		Name: mirrorQueue,
		ListenerSpecifier: &listenerv3.Listener_InternalListener{
			InternalListener: &listenerv3.Listener_InternalListenerConfig{},
		},
		FilterChains: []*listenerv3.FilterChain{{Name: mirrorQueue, Filters: managed(mirrorManager())}},
	})
}

func mirrorManager() *hcmv3.HttpConnectionManager {
	_, unsent := resilience.Policies(nil) // a copy fails over, but never reaches an application twice
	forward := &routev3.Route{Match: rule.AnyPath(), Action: &routev3.Route_Route{Route: &routev3.RouteAction{
		ClusterSpecifier: &routev3.RouteAction_ClusterHeader{ClusterHeader: mirrorHeader},
		Timeout:          duration(0),
		RetryPolicy:      unsent,
	}}}
	return &hcmv3.HttpConnectionManager{
		StatPrefix: "mirror.queue", // the dot keeps copies out of the requests that a shutdown waits for
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{
			Name:                   mirrorQueue,
			RequestHeadersToRemove: []string{mirrorHeader},
			VirtualHosts: []*routev3.VirtualHost{
				{Name: mirrorQueue, Domains: []string{"*"}, Routes: []*routev3.Route{forward}},
			},
		}},
		HttpProtocolOptions:       &corev3.Http1ProtocolOptions{EnableTrailers: true},
		CommonHttpProtocolOptions: &corev3.HttpProtocolOptions{MaxHeadersCount: u32(resilience.PassedHeaderFields)},
		MaxRequestHeadersKb:       u32(resilience.PassedHeaderKB),
		StreamIdleTimeout:         duration(mirrorIdle),
		GenerateRequestId:         no(),
		ForwardClientCertDetails:  hcmv3.HttpConnectionManager_ALWAYS_FORWARD_ONLY,
		HttpFilters:               []*hcmv3.HttpFilter{httpFilter(routerFilter, router(rule.Protocols{}))},
	}
}
