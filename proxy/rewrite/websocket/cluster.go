package websocket

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	aggregatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/aggregate/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/xdsname"
)

// The application protocols (ALPN) of controlplane/translate, which the agent does not link.
const (
	// alpnMesh is the first that a proxy offers to another.
	alpnMesh = "isthmus"
	// alpnQuiet replaces it on connections without PINGs. An east-west gateway then applies no idle timeout.
	alpnQuiet = "isthmus-http"
	// alpnWebSocket is HTTP/1.1. Servers of releases up to 0.4.0 select HTTP/2 instead, which every release's gateway passes.
	alpnWebSocket = "isthmus-websocket"
)

const httpOptions = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"

// twinCluster makes the twin of a cluster. The two share their statistics.
func twinCluster(r xds.Resource) (twin xds.Resource, err error) {
	c := &clusterv3.Cluster{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		return r, err
	}
	c.Name, c.AltStatName = xdsname.TwinPrefix+c.Name, cmp.Or(c.AltStatName, c.Name)
	c.WaitForWarmOnInit = nil // the first handshake must wait until a DNS name is resolved
	if c.LoadAssignment != nil {
		c.LoadAssignment.ClusterName = c.Name
	}
	if o := c.OutlierDetection; o != nil { // only the responses that a DestinationRule counts still eject
		o.SplitExternalLocalOriginErrors, o.EnforcingConsecutiveLocalOriginFailure = true, wrapperspb.UInt32(0)
	}
	aggregate := &aggregatev3.ClusterConfig{}
	if config := c.GetClusterType().GetTypedConfig(); config.UnmarshalTo(aggregate) == nil {
		for i, part := range aggregate.Clusters {
			aggregate.Clusters[i] = xdsname.TwinPrefix + part
		}
		config.Value = packed.New(aggregate).Value
	} else if _, dedicated := c.GetMetadata().GetFilterMetadata()[xdsname.DedicatedKey]; dedicated {
		err = preferHTTP1(c)
	} else {
		liftPendingLimit(c)
	}
	if err != nil {
		return r, err
	}
	twin, err = xds.New(c.Name, c)
	twin.Composite = len(aggregate.Clusters) > 0
	return twin, err
}

// partsOf returns the clusters of an aggregate cluster.
func partsOf(r xds.Resource) []string {
	c, aggregate := &clusterv3.Cluster{}, &aggregatev3.ClusterConfig{}
	if bytes.Contains(r.Body.GetValue(), []byte("aggregate")) && r.Body.UnmarshalTo(c) == nil {
		_ = c.GetClusterType().GetTypedConfig().UnmarshalTo(aggregate) // any other has no parts
	}
	return aggregate.Clusters
}

// liftPendingLimit lets any number of handshakes wait for a shared connection, unless connections are limited. Other requests
// keep the original's connections open, but a burst of WebSockets usually finds the twin without one.
func liftPendingLimit(c *clusterv3.Cluster) {
	if !multiplexes(c.TransportSocket, &tlsv3.UpstreamTlsContext{}) {
		return
	}
	for _, limits := range c.GetCircuitBreakers().GetThresholds() {
		if limits.MaxConnections.GetValue() == math.MaxUint32 {
			limits.MaxPendingRequests = wrapperspb.UInt32(math.MaxUint32)
		}
	}
}

// multiplexes decodes a socket into context, and reports whether it offers HTTP/2 to other proxies.
func multiplexes(socket *corev3.TransportSocket, context *tlsv3.UpstreamTlsContext) bool {
	if socket.GetTypedConfig().UnmarshalTo(context) != nil {
		return false
	}
	offered := context.GetCommonTlsContext().GetAlpnProtocols()
	return slices.Contains(offered, "h2") && offered[0] == alpnMesh
}

// preferHTTP1 changes a cluster that offers HTTP/2 to other proxies. Any other already speaks what its applications need.
func preferHTTP1(c *clusterv3.Cluster) error {
	sockets := []*corev3.TransportSocket{c.TransportSocket}
	for _, match := range c.TransportSocketMatches {
		sockets = append(sockets, match.TransportSocket)
	}
	contexts := make([]tlsv3.UpstreamTlsContext, len(sockets))
	for i, socket := range sockets {
		if !multiplexes(socket, &contexts[i]) {
			return nil
		}
	}
	for i, socket := range sockets {
		common := contexts[i].CommonTlsContext
		common.AlpnProtocols = append([]string{alpnQuiet, alpnWebSocket}, common.AlpnProtocols[1:]...)
		socket.GetTypedConfig().Value = packed.New(&contexts[i]).Value
	}
	return connectionPerRequest(c)
}

// connectionPerRequest makes a cluster negotiate the HTTP version, and use each connection once: without PINGs, an idle one
// could lead to a peer that hangs.
func connectionPerRequest(c *clusterv3.Cluster) error {
	config, o := c.TypedExtensionProtocolOptions[httpOptions], &httpv3.HttpProtocolOptions{}
	if err := config.UnmarshalTo(o); err != nil {
		return err
	}
	if o.GetAutoConfig() == nil {
		o.UpstreamProtocolOptions = &httpv3.HttpProtocolOptions_AutoConfig{AutoConfig: &httpv3.HttpProtocolOptions_AutoHttpConfig{
			Http2ProtocolOptions: o.GetExplicitHttpConfig().GetHttp2ProtocolOptions(),
		}}
	}
	o.CommonHttpProtocolOptions = cmp.Or(o.CommonHttpProtocolOptions, &corev3.HttpProtocolOptions{})
	o.CommonHttpProtocolOptions.MaxRequestsPerConnection = wrapperspb.UInt32(1)
	// A limit of connections admits as many WebSockets as the original's connections have streams.
	streams := cmp.Or(o.GetAutoConfig().GetHttp2ProtocolOptions().GetMaxConcurrentStreams().GetValue(), math.MaxInt32)
	for _, limits := range c.GetCircuitBreakers().GetThresholds() {
		if most := limits.MaxConnections; most != nil {
			most.Value = uint32(min(uint64(most.Value)*uint64(streams), math.MaxUint32))
		}
	}
	config.Value = packed.New(o).Value
	return nil
}

// twinAssignment copies a load assignment. Every part of the agent pairs a cluster with its endpoints by name.
func twinAssignment(r xds.Resource) (xds.Resource, error) {
	a := &endpointv3.ClusterLoadAssignment{}
	if err := r.Body.UnmarshalTo(a); err != nil {
		return r, err
	}
	a.ClusterName = xdsname.TwinPrefix + r.Name
	return xds.New(a.ClusterName, a)
}
