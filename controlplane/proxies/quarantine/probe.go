package quarantine

import (
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	quicv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/quic/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/xds"
)

// Probe returns a copy of a cluster, listener or route configuration that Envoy validates, but that no traffic reaches.
// The probe of a route configuration is a listener, because Envoy ignores routes that no listener uses.
func Probe(name string, r xds.Resource) (xds.Resource, error) {
	message, err := r.Body.UnmarshalNew()
	if err != nil {
		return xds.Resource{}, fmt.Errorf("decode %s: %w", r.Name, err)
	}
	switch m := message.(type) {
	case *clusterv3.Cluster:
		m.Name, m.AltStatName = name, ""
		if m.GetType() == clusterv3.Cluster_EDS { // it would wait for endpoints
			m.ClusterDiscoveryType, m.EdsClusterConfig = nil, nil
		}
		return xds.New(name, m)
	case *listenerv3.Listener:
		if m.UdpListenerConfig != nil {
			return quicProbe(name, m)
		}
		return internalListener(name, m)
	case *routev3.RouteConfiguration:
		chain, err := chainWith(name, m)
		if err != nil {
			return xds.Resource{}, fmt.Errorf("encode %s: %w", r.Name, err)
		}
		return internalListener(name, &listenerv3.Listener{FilterChains: []*listenerv3.FilterChain{chain}})
	}
	return xds.Resource{}, fmt.Errorf("type %s has no probe", r.Body.GetTypeUrl())
}

// internalListener returns a listener that has the filter chains of another, and no socket.
func internalListener(name string, of *listenerv3.Listener) (xds.Resource, error) {
	return xds.New(name, &listenerv3.Listener{
		Name: name,
		ListenerSpecifier: &listenerv3.Listener_InternalListener{
			InternalListener: &listenerv3.Listener_InternalListenerConfig{},
		},
		FilterChains:       of.FilterChains,
		FilterChainMatcher: of.FilterChainMatcher,
		DefaultFilterChain: of.DefaultFilterChain,
	})
}

// quicProbe has only the TLS settings of an HTTP/3 listener, because QUIC needs a socket.
func quicProbe(name string, l *listenerv3.Listener) (xds.Resource, error) {
	for _, chain := range append(l.FilterChains, l.DefaultFilterChain) {
		if chain.GetTransportSocket() == nil {
			continue
		}
		var quic quicv3.QuicDownstreamTransport
		if err := chain.TransportSocket.GetTypedConfig().UnmarshalTo(&quic); err != nil {
			return xds.Resource{}, fmt.Errorf("decode %s: %w", l.Name, err)
		}
		tls, err := anypb.New(quic.DownstreamTlsContext)
		if err != nil {
			return xds.Resource{}, fmt.Errorf("encode %s: %w", l.Name, err)
		}
		chain.Filters = nil
		chain.TransportSocket = &corev3.TransportSocket{
			Name: "envoy.transport_sockets.tls", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: tls},
		}
	}
	return internalListener(name, l)
}

// chainWith returns a filter chain with inline routes.
func chainWith(name string, routes *routev3.RouteConfiguration) (*listenerv3.FilterChain, error) {
	routes.ValidateClusters = wrapperspb.Bool(false) // the default of RDS
	router, err := anypb.New(&routerv3.Router{})
	if err != nil {
		return nil, err
	}
	manager, err := xds.New(name, &hcmv3.HttpConnectionManager{
		StatPrefix:     name,
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: routes},
		HttpFilters: []*hcmv3.HttpFilter{
			{Name: "envoy.filters.http.router", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: router}},
		},
	})
	if err != nil {
		return nil, err
	}
	return &listenerv3.FilterChain{Filters: []*listenerv3.Filter{{
		Name:       "envoy.filters.network.http_connection_manager",
		ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager.Body},
	}}}, nil
}
