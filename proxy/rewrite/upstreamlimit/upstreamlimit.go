// Package upstreamlimit lowers the circuit breakers of Envoy's clusters to what its file descriptors allow, and their HTTP/2
// windows to what its memory limit allows.
//
// Envoy crashes if it gets no descriptor for an upstream connection. Its limit on accepted connections does not prevent that:
// each HTTP/2 stream can need an HTTP/1.1 connection, and an abandoned attempt keeps its connection to a stalled east-west
// gateway. Envoy has no limit across clusters.
//
// Dividing the descriptors among all Envoy clusters would reject one busy service while most are free.
package upstreamlimit

import (
	"math"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

const (
	httpOptions = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"
	// manyStreams on each connection make a limit needless. That spares most clusters a copy.
	manyStreams = 100
	// slack connections stay idle at the limit. Envoy rejects an excess request only once it has a connection for it.
	slack = 16
)

// Limiter rewrites clusters.
type Limiter struct {
	descriptors uint64
	window      uint32
}

// New returns a Limiter for an Envoy that has so many descriptors for upstream connections, and a memory limit in bytes or 0.
func New(descriptors, memory uint64) *Limiter {
	return &Limiter{descriptors: descriptors, window: tuning.Affordable(memory)}
}

// Steps implements xdsproxy.Rewrite.
func (l *Limiter) Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ClusterType: l.limit}}}
}

func (l *Limiter) limit(_ *rewrite.Call, r xds.Resource) xds.Resource {
	c, options := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}
	if r.Composite || r.Body.UnmarshalTo(c) != nil || c.CircuitBreakers == nil {
		return r
	}
	_ = c.TypedExtensionProtocolOptions[httpOptions].UnmarshalTo(options) // a TCP cluster has none
	most, singleUse := l.descriptors, options.GetCommonHttpProtocolOptions().GetMaxRequestsPerConnection().GetValue() == 1
	_, requested := c.GetMetadata().GetFilterMetadata()[xdsname.WideKey]
	narrowed := !requested && tuning.Narrow(tuning.HTTP2(options), l.window)
	if narrowed {
		c.TypedExtensionProtocolOptions[httpOptions] = packed.New(options)
	}
	switch {
	case strings.HasPrefix(r.Name, xdsname.GatewayPrefix):
		most /= 2 // a stalled gateway keeps its connections while their requests fail over
	case singleUse:
		most = most/2 - most/16 // other hosts must still reach the same gateway
	case options.GetExplicitHttpConfig().GetHttp2ProtocolOptions().GetMaxConcurrentStreams().GetValue() >= manyStreams:
		if !narrowed {
			return r
		}
		most = math.MaxUint32
	case c.GetUpstreamConnectionOptions().GetHappyEyeballsConfig() != nil:
		most /= 2 // a slow handshake with a direct slot takes a socket for each of two gateways
	}
	for _, limits := range c.CircuitBreakers.Thresholds {
		lower(limits.MaxConnections, most+slack)
		if singleUse || options.GetExplicitHttpConfig().GetHttpProtocolOptions() != nil {
			lower(limits.MaxRequests, most)
		}
	}
	limited, err := xds.New(r.Name, c)
	if err != nil {
		return r
	}
	return limited
}

func lower(limit *wrapperspb.UInt32Value, most uint64) {
	if uint64(limit.GetValue()) > most {
		limit.Value = uint32(most)
	}
}
