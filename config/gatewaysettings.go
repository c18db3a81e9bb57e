package config

import (
	"math"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

const (
	minGatewayBuffer = 1 << 10
	minHTTP2Window   = 1<<16 - 1 // RFC 9113, section 6.9.2
	limitsTest       = "translate TestGatewayAppliesConnectionSettings"
	connectionLimits = "a proxy derives its connection limit from its file descriptor limit, so that Envoy cannot run out of descriptors"
	descriptorLimit  = "remove the field, and set the proxy's RLIMIT_NOFILE to twice the number of connections plus 256"
)

// gatewaySettingsFields are the fields of MeshSettings for ingress and egress gateways.
var gatewaySettingsFields = append(beneath([]string{"spec.defaultConfig.connectionSettings"}, []field{
	{path: "profile", standard: "SIDECAR", test: "config TestGatewaySettings",
		note: "`connectionSettings` applies only to [ingress and egress gateways](http.md#ingress-gateways). EDGE selects Istio's defaults for that profile."},
	{path: "listenerPerConnectionBufferLimitBytes", standard: "1 MiB", ours: "32 KiB", note: "At least 1024.", test: limitsTest},
	{path: "httpIdleTimeout", standard: "1h", note: "`0s` disables this timeout and the others in `connectionSettings`. The maximum for each is 24h.", test: limitsTest},
	{path: "httpMaxConnectionDuration", standard: "none", test: limitsTest},
	{path: "httpDrainTimeout", standard: "5s", test: limitsTest},
	{path: "httpRequestTimeout", standard: "none", note: "Limits the time to receive a request, including its body.", test: limitsTest},
	{path: "httpRequestHeadersTimeout", standard: "none", ours: "10s", test: limitsTest},
	{path: "httpStreamIdleTimeout", standard: "none", ours: "5m", note: "A route's longer `timeout` or `perTryTimeout` takes precedence.", test: "translate TestGatewayIdleTimeoutFollowsRoute"},
	{path: "httpMaxStreamDuration", standard: "none", note: "Takes precedence over a route's longer `timeout`.", test: limitsTest},
	{path: "httpMaxConcurrentStreams", standard: "Envoy's", ours: "100", note: "Also applies to HTTP/3, as do the window sizes.", test: limitsTest},
	{path: "http2InitialStreamWindowSize", standard: "Envoy's", ours: "64 KiB", test: limitsTest,
		note: "From 8 MiB, gateways also use the sidecars' [larger window](http.md#downloads-on-long-links) for responses."},
	{path: "http2InitialConnectionWindowSize", standard: "Envoy's", ours: "2 GiB", note: "Below twice the sum of the streams' windows, stalled uploads can delay a connection's other requests.", test: limitsTest},
	{path: "httpHeadersWithUnderscoresAction", standard: "HEADERS_WITH_UNDERSCORES_ALLOW", test: limitsTest},
	{path: "httpMergeSlashes", standard: "follows `pathNormalization`", test: limitsTest},
	{path: "httpPathWithEscapedSlashesAction", standard: "follows `pathNormalization`", test: limitsTest},
	{path: "clusterPerConnectionBufferLimitBytes", refused: "gateways and sidecars share their upstream buffer limits", instead: "remove the field"},
	{path: "listenerConnectionLimit", refused: connectionLimits, instead: descriptorLimit},
	{path: "globalDownstreamConnectionLimit", refused: connectionLimits, instead: descriptorLimit},
}), field{
	path: "spec.defaultConfig.gatewayTopology.proxyProtocol", test: "translate TestGatewayReadsProxyProtocol",
	note: "`{}` makes ingress gateways require the [PROXY protocol](../tasks/ingress.md#keep-the-clients-address), version 1 or 2.",
}, field{
	path: "spec.defaultConfig.gatewayTopology.forwardClientCertDetails", standard: "SANITIZE_SET", ours: "SANITIZE", test: "config TestGatewaySettings",
	note: "Only SANITIZE is supported. To pass on a client's certificate, [set a header in the route](http.md#client-certificates).",
})

type connectionSettings = meshconfig.ProxyConfig_ConnectionSettings

var (
	underscoreActions = map[meshconfig.ProxyConfig_ConnectionSettings_HeadersWithUnderscoresAction]corev3.HttpProtocolOptions_HeadersWithUnderscoresAction{
		meshconfig.ProxyConfig_ConnectionSettings_HEADERS_WITH_UNDERSCORES_ALLOW:          corev3.HttpProtocolOptions_ALLOW,
		meshconfig.ProxyConfig_ConnectionSettings_HEADERS_WITH_UNDERSCORES_REJECT_REQUEST: corev3.HttpProtocolOptions_REJECT_REQUEST,
		meshconfig.ProxyConfig_ConnectionSettings_HEADERS_WITH_UNDERSCORES_DROP_HEADER:    corev3.HttpProtocolOptions_DROP_HEADER,
	}
	escapedSlashActions = map[meshconfig.ProxyConfig_ConnectionSettings_PathWithEscapedSlashesAction]hcmv3.HttpConnectionManager_PathWithEscapedSlashesAction{
		meshconfig.ProxyConfig_ConnectionSettings_KEEP_UNCHANGED:        hcmv3.HttpConnectionManager_KEEP_UNCHANGED,
		meshconfig.ProxyConfig_ConnectionSettings_REJECT_REQUEST:        hcmv3.HttpConnectionManager_REJECT_REQUEST,
		meshconfig.ProxyConfig_ConnectionSettings_UNESCAPE_AND_REDIRECT: hcmv3.HttpConnectionManager_UNESCAPE_AND_REDIRECT,
		meshconfig.ProxyConfig_ConnectionSettings_UNESCAPE_AND_FORWARD:  hcmv3.HttpConnectionManager_UNESCAPE_AND_FORWARD,
	}
)

// gatewaySettings compiles the settings of ingress and egress gateways.
func (m *maker) gatewaySettings(proxy *meshconfig.ProxyConfig) rule.GatewaySettings {
	var out rule.GatewaySettings
	if c := proxy.GetConnectionSettings(); c != nil {
		if out = m.connectionSettings(c); out != (rule.GatewaySettings{}) {
			m.info(mesh.CodeNoEffect, []any{"spec", "defaultConfig", "connectionSettings"}, "connectionSettings applies to ingress and egress gateways, but not to sidecars as in Istio")(
				"for sidecars, set timeout in a VirtualService, connectionPool in a DestinationRule, or pathNormalization")
		}
		if c.Profile == meshconfig.ProxyConfig_ConnectionSettings_EDGE {
			edgeProfile(&out)
		}
	}
	topology := proxy.GetGatewayTopology()
	if details := topology.GetForwardClientCertDetails(); details != meshconfig.ForwardClientCertDetails_UNDEFINED && details != meshconfig.ForwardClientCertDetails_SANITIZE {
		m.unsupported([]any{"spec", "defaultConfig", "gatewayTopology", "forwardClientCertDetails"},
			"%s is not supported: applications trust x-forwarded-client-cert, so it carries only the mesh identity that their sidecar verified", details)(
			"remove the field; in the route's headers.request, remove a header of your own and set it to %%DOWNSTREAM_PEER_SUBJECT%% or %%DOWNSTREAM_PEER_CERT%%")
	}
	count, size := m.setting(settings.GatewayMaxHeaders), m.setting(settings.GatewayMaxHeadersKB)
	out.MaxHeaders = rule.Setting[uint32]{Value: uint32(count.Int), Set: count.Set}
	out.MaxHeadersKB = rule.Setting[uint32]{Value: uint32(size.Int), Set: size.Set}
	out.ProxyProtocol = topology.GetProxyProtocol() != nil
	out.KeepTrace = topology.GetNumTrustedProxies() > 0
	if kept := m.setting(settings.GatewayKeepHeaders); kept.Set {
		out.KeepTrace, out.KeepRequestID = slices.Contains(kept.List, "traceparent"), slices.Contains(kept.List, "x-request-id")
		out.DropTrace = !out.KeepTrace
	}
	return out
}

func (m *maker) connectionSettings(c *connectionSettings) rule.GatewaySettings {
	at := func(field string) []any { return []any{"spec", "defaultConfig", "connectionSettings", field} }
	timeout := func(d *durationpb.Duration, field string) rule.Setting[time.Duration] {
		return rule.Setting[time.Duration]{Value: m.duration(d, at(field)...), Set: d != nil}
	}
	size := func(n *wrapperspb.Int32Value, field string, least int32) rule.Setting[uint32] {
		if n != nil && n.Value < least {
			m.invalid(at(field), "%d is not in %d..%d", n.Value, least, math.MaxInt32)("remove the field to use the default")
		}
		return rule.Setting[uint32]{Value: uint32(n.GetValue()), Set: n != nil}
	}
	out := rule.GatewaySettings{
		IdleTimeout:           timeout(c.HttpIdleTimeout, "httpIdleTimeout"),
		MaxConnectionDuration: timeout(c.HttpMaxConnectionDuration, "httpMaxConnectionDuration"),
		DrainTimeout:          timeout(c.HttpDrainTimeout, "httpDrainTimeout"),
		HeadersTimeout:        timeout(c.HttpRequestHeadersTimeout, "httpRequestHeadersTimeout"),
		RequestTimeout:        timeout(c.HttpRequestTimeout, "httpRequestTimeout"),
		StreamIdleTimeout:     timeout(c.HttpStreamIdleTimeout, "httpStreamIdleTimeout"),
		MaxStreamDuration:     timeout(c.HttpMaxStreamDuration, "httpMaxStreamDuration"),
		BufferBytes:           size(c.ListenerPerConnectionBufferLimitBytes, "listenerPerConnectionBufferLimitBytes", minGatewayBuffer),
		MaxStreams:            size(c.HttpMaxConcurrentStreams, "httpMaxConcurrentStreams", 1),
		StreamWindow:          size(c.Http2InitialStreamWindowSize, "http2InitialStreamWindowSize", minHTTP2Window),
		ConnectionWindow:      size(c.Http2InitialConnectionWindowSize, "http2InitialConnectionWindowSize", minHTTP2Window),
		MergeSlashes:          rule.Setting[bool]{Value: c.HttpMergeSlashes.GetValue(), Set: c.HttpMergeSlashes != nil},
	}
	out.Underscores.Value, out.Underscores.Set = underscoreActions[c.HttpHeadersWithUnderscoresAction]
	out.EscapedSlashes.Value, out.EscapedSlashes.Set = escapedSlashActions[c.HttpPathWithEscapedSlashesAction]
	return out
}

// edgeProfile fills in those defaults of Istio's EDGE profile that differ from a gateway's own.
func edgeProfile(s *rule.GatewaySettings) {
	s.RequestTimeout.Default(5 * time.Minute)
	s.HeadersTimeout.Default(time.Minute)
	s.Underscores.Default(corev3.HttpProtocolOptions_REJECT_REQUEST)
	s.MergeSlashes.Default(true)
	s.EscapedSlashes.Default(hcmv3.HttpConnectionManager_UNESCAPE_AND_REDIRECT)
}
