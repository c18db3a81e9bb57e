package translate

import (
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/internal/flowcontrol"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// Responses from other clusters get a larger HTTP/2 stream window, because the round trip is longer. A stalled download holds
// its whole window in the client's proxy, so gateways, whose clients are unauthenticated, use it only if MeshSettings allows.

// windowed returns the pool for HTTP endpoints in some clusters.
func (h *Host) windowed(pool *rule.Part, of []mesh.ClusterName, gateway bool) *rule.Part {
	switch {
	case !h.anyRemote(of) || gateway && !h.Self.Protocols.WideGateways:
		return pool
	case pool == defaultPool:
		return widePool
	}
	return widen(pool)
}

// narrowAtGateways reports whether gateways have a smaller window for the host than sidecars.
func (h *Host) narrowAtGateways() bool {
	hasHTTP := slices.ContainsFunc(h.Ports, func(p mesh.Port) bool { return p.ForRequests().Protocol.IsHTTP() })
	return hasHTTP && !h.Self.Protocols.WideGateways && h.anyRemote(h.servers())
}

func (h *Host) anyRemote(clusters []mesh.ClusterName) bool {
	return slices.ContainsFunc(clusters, func(c mesh.ClusterName) bool { return c != h.Self.Cluster })
}

var widePool = widen(defaultPool)

func widen(pool *rule.Part) *rule.Part {
	c, options, wide := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}, *pool
	mustDecode(pool.HTTP, c)
	mustDecode(c.TypedExtensionProtocolOptions[resilience.HTTPOptions].GetValue(), options)
	http2 := options.GetExplicitHttpConfig().GetHttp2ProtocolOptions()
	if http2 == nil {
		return pool
	}
	limited := slices.ContainsFunc(c.GetCircuitBreakers().GetThresholds(), func(t *clusterv3.CircuitBreakers_Thresholds) bool {
		return t.GetMaxConnections().GetValue() != resilience.Unlimited
	})
	flowcontrol.Widen(http2, !limited)
	c.TypedExtensionProtocolOptions[resilience.HTTPOptions] = pack(options)
	wide.HTTP = rule.Encode(c)
	return &wide
}
