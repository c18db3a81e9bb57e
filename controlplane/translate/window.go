package translate

import (
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/internal/flowcontrol"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// widened returns a pool with the larger HTTP/2 stream window that a download needs on a long link.
// Package build undoes that for ingress gateways.
func widened(pool *rule.Part) *rule.Part {
	if pool == defaultPool {
		return widePool
	}
	return widen(pool)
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
