package translate

import (
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// reach is how far the endpoints of an Envoy cluster can be. Envoy has one set of HTTP/2 options for all of them.
type reach struct {
	// window is the HTTP/2 stream window. Package build narrows it for ingress gateways, and the agent for a memory limit.
	window uint32
	// lasting keeps idle connections longer, and lets a PING wait behind an upload.
	lasting bool
}

// reachOf gives the wide window only to an Envoy cluster without local endpoints, or where a DestinationRule requests it.
func (h *Host) reachOf(of []mesh.ClusterName, pinged bool, rules rule.Effective) reach {
	remote := h.anyRemote(of)
	r := reach{window: tuning.LocalWindow, lasting: pinged && remote}
	switch {
	case rules.WideWindow() || remote && !slices.Contains(of, h.Self.Cluster):
		r.window = tuning.WideWindow
	case remote:
		r.window = tuning.MeshWindow
	}
	return r
}

func (h *Host) anyRemote(of []mesh.ClusterName) bool {
	return slices.ContainsFunc(of, func(c mesh.ClusterName) bool { return c != h.Self.Cluster })
}

// shortQueue is for an Envoy cluster whose requests may cross a slow link.
var shortQueue = rule.Encode(&clusterv3.Cluster{PerConnectionBufferLimitBytes: u32(tuning.LinkBuffer)})

// wideMark tells the agent that a DestinationRule has chosen the window.
var wideMark = rule.Encode(&clusterv3.Cluster{Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{xdsname.WideKey: {}}}})

// defaultPools are the default pool for each reach.
var defaultPools = func() map[reach]*rule.Part {
	pools := map[reach]*rule.Part{}
	for _, window := range []uint32{tuning.LocalWindow, tuning.MeshWindow, tuning.WideWindow} {
		for _, r := range []reach{{window, false}, {window, true}} {
			pools[r] = r.adjust(defaultPool)
		}
	}
	return pools
}()

// pool returns a pool with the HTTP/2 options for this reach.
func (r reach) pool(pool *rule.Part) *rule.Part {
	if pool == defaultPool {
		return defaultPools[r]
	}
	return r.adjust(pool)
}

func (r reach) adjust(pool *rule.Part) *rule.Part {
	c, options, adjusted := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}, *pool
	mustDecode(pool.HTTP, c)
	mustDecode(c.TypedExtensionProtocolOptions[resilience.HTTPOptions].GetValue(), options)
	http2 := options.GetExplicitHttpConfig().GetHttp2ProtocolOptions()
	if http2 == nil {
		return pool
	}
	limited := slices.ContainsFunc(c.GetCircuitBreakers().GetThresholds(), func(t *clusterv3.CircuitBreakers_Thresholds) bool {
		return t.GetMaxConnections().GetValue() != resilience.Unlimited
	})
	if r.window == tuning.WideWindow {
		tuning.Widen(http2, !limited)
	}
	tuning.Narrow(http2, r.window)
	if k := http2.ConnectionKeepalive; r.lasting && tuning.IsDefaultPing(k) {
		k.Interval = duration(max(k.Interval.AsDuration(), tuning.RemotePingInterval))
		k.Timeout = duration(tuning.RemotePingTimeout)
		if common := options.CommonHttpProtocolOptions; pool.Idle == 0 && common.IdleTimeout.AsDuration() > 0 { // no rule sets it
			common.IdleTimeout = duration(max(common.IdleTimeout.AsDuration(), tuning.RemoteIdle))
		}
	}
	c.TypedExtensionProtocolOptions[resilience.HTTPOptions] = pack(options)
	adjusted.HTTP = rule.Encode(c)
	return &adjusted
}
