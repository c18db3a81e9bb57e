package translate

import (
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/internal/flowcontrol"
	"isthmus.dev/isthmus/internal/ping"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// widened returns a pool with the larger HTTP/2 stream window that a download needs on a long link.
// Package build undoes that for ingress gateways. If lasting is set, the pool also keeps its idle connections longer.
func widened(pool *rule.Part, lasting bool) *rule.Part {
	if pool == defaultPool {
		return widePools[lasting]
	}
	return widen(pool, lasting)
}

var widePools = map[bool]*rule.Part{false: widen(defaultPool, false), true: widen(defaultPool, true)}

func widen(pool *rule.Part, lasting bool) *rule.Part {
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
	if k := http2.ConnectionKeepalive; lasting && ping.IsDefault(k) {
		k.Interval = duration(max(k.Interval.AsDuration(), ping.RemoteInterval))
		if common := options.CommonHttpProtocolOptions; pool.Idle == 0 && common.IdleTimeout.AsDuration() > 0 { // no rule sets it
			common.IdleTimeout = duration(max(common.IdleTimeout.AsDuration(), ping.RemoteIdle))
		}
	}
	c.TypedExtensionProtocolOptions[resilience.HTTPOptions] = pack(options)
	wide.HTTP = rule.Encode(c)
	return &wide
}
