package translate

import (
	"fmt"
	"slices"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/tuning"
)

// A gateway's limits have three layers: defaults that depend on whether the client is authenticated, MeshSettings, and routes
// that need more than those allow.

// clientKind is who connects to a filter chain of a gateway.
type clientKind int

const (
	externalClient clientKind = iota // unauthenticated
	meshClient                       // a sidecar, behind mesh mTLS
)

const (
	// hostOfHTTP10 stands in for a missing Host, so that only routes for * match. RFC 6761 reserves the domain.
	hostOfHTTP10 = "unknown.invalid"

	// Envoy's upper limits for QUIC.
	maxQUICStreamWindow     = 16 << 20
	maxQUICConnectionWindow = 24 << 20
	maxQUICIdle             = 10 * time.Minute
)

// limitClients sets how a gateway's connection manager treats its clients: which headers it trusts, and its limits.
func limitClients(m *hcmv3.HttpConnectionManager, guard rule.Guard, client clientKind) {
	s := guard.Gateway
	m.UseRemoteAddress, m.XffNumTrustedHops = yes(), guard.Proxies
	m.ForwardClientCertDetails = hcmv3.HttpConnectionManager_SANITIZE
	m.UpgradeConfigs = []*hcmv3.HttpConnectionManager_UpgradeConfig{{UpgradeType: "websocket"}}
	m.HttpProtocolOptions.DefaultHostForHttp_10 = hostOfHTTP10
	if client == meshClient {
		m.EarlyHeaderMutationExtensions, m.PreserveExternalRequestId = sanitize(fromApplication(guard.Protocols)), true
		m.Http2ProtocolOptions = tuning.MeshHTTP2()
		m.CommonHttpProtocolOptions.MaxHeadersCount, m.MaxRequestHeadersKb = u32(resilience.PassedHeaderFields), u32(resilience.PassedHeaderKB)
	} else {
		keepTrace := s.KeepTrace || !s.DropTrace && !guard.Protocols.Tracer
		m.EarlyHeaderMutationExtensions, m.PreserveExternalRequestId = sanitize(fromOutside(guard.Protocols, keepTrace)), s.KeepRequestID
		m.Http2ProtocolOptions, m.CommonHttpProtocolOptions = resilience.StrangerHTTP2(), resilience.Stranger()
		setSize(&m.CommonHttpProtocolOptions.MaxHeadersCount, s.MaxHeaders)
		m.MaxRequestHeadersKb, m.RequestHeadersTimeout = u32(s.MaxHeadersKB.Or(resilience.StrangerHeaderKB)), duration(resilience.StrangerHeaderTimeout)
		m.StreamIdleTimeout = duration(resilience.StrangerStreamIdle)
	}
	common, http2 := m.CommonHttpProtocolOptions, m.Http2ProtocolOptions
	setTimeout(&common.IdleTimeout, s.IdleTimeout)
	setTimeout(&m.DrainTimeout, s.DrainTimeout)
	setTimeout(&m.RequestHeadersTimeout, s.HeadersTimeout)
	setTimeout(&m.RequestTimeout, s.RequestTimeout)
	setTimeout(&m.StreamIdleTimeout, s.StreamIdleTimeout)
	// A route's longer idle timeout would otherwise also wait for a client that does not read a finished response.
	m.StreamFlushTimeout = m.StreamIdleTimeout
	if d := s.MaxConnectionDuration.Value; d > 0 { // for Envoy, 0 means at once
		common.MaxConnectionDuration = duration(d)
	}
	if d := s.MaxStreamDuration.Value; d > 0 {
		common.MaxStreamDuration = duration(d)
	}
	setSize(&http2.MaxConcurrentStreams, s.MaxStreams)
	setSize(&http2.InitialStreamWindowSize, s.StreamWindow)
	setSize(&http2.InitialConnectionWindowSize, s.ConnectionWindow)
	common.HeadersWithUnderscoresAction = s.Underscores.Value
	m.MergeSlashes, m.PathWithEscapedSlashesAction = s.MergeSlashes.Or(m.MergeSlashes), s.EscapedSlashes.Or(m.PathWithEscapedSlashesAction)
}

func setTimeout(field **durationpb.Duration, s rule.Setting[time.Duration]) {
	if s.Set {
		*field = duration(s.Value)
	}
}

func setSize(field **wrapperspb.UInt32Value, s rule.Setting[uint32]) {
	if s.Set {
		*field = u32(s.Value)
	}
}

// gatewayBuffer is the buffer limit of a gateway's listener.
func gatewayBuffer(s rule.GatewaySettings, client clientKind) *wrapperspb.UInt32Value {
	if client == meshClient {
		return u32(s.BufferBytes.Or(tuning.BodyBuffer))
	}
	return u32(s.BufferBytes.Or(resilience.StrangerBuffer))
}

// quicOptions are the limits of a gateway's HTTP/3 connections.
func quicOptions(s rule.GatewaySettings) *listenerv3.QuicProtocolOptions {
	o := resilience.StrangerQUIC()
	setSize(&o.MaxConcurrentStreams, s.MaxStreams)
	o.InitialStreamWindowSize = u32(min(s.StreamWindow.Or(o.InitialStreamWindowSize.Value), maxQUICStreamWindow))
	o.InitialConnectionWindowSize = u32(min(s.ConnectionWindow.Or(o.InitialConnectionWindowSize.Value), maxQUICConnectionWindow))
	// QUIC's timeout also ends requests in flight, so a short httpIdleTimeout must not lower it.
	idle := s.IdleTimeout.Or(resilience.StrangerQUICIdle)
	if idle == 0 || idle > maxQUICIdle {
		idle = maxQUICIdle
	}
	return &listenerv3.QuicProtocolOptions{
		QuicProtocolOptions: o, CryptoHandshakeTimeout: duration(HandshakeTimeout), IdleTimeout: duration(max(idle, resilience.StrangerQUICIdle)),
	}
}

// raiseLimits gives routes that need it a longer idle timeout or a larger buffer than the gateway's.
func raiseLimits(routes []Linked, s rule.GatewaySettings) {
	var last, raised *rule.HTTP // the routes of one rule are usually adjacent
	for i := range routes {
		if r := routes[i].Rule; r != last {
			last, raised = r, withRaisedLimits(r, s)
		}
		routes[i].Rule = raised
	}
}

func withRaisedLimits(r *rule.HTTP, s rule.GatewaySettings) *rule.HTTP {
	if r.Reply != nil {
		return r
	}
	out, action := *r, &routev3.RouteAction{}
	mustDecode(r.Other, action)
	perTry := action.GetRetryPolicy().GetPerTryTimeout().AsDuration()
	wait, idle := max(action.GetTimeout().AsDuration(), perTry), s.StreamIdleTimeout.Or(resilience.StrangerStreamIdle)
	if idle > 0 && wait >= idle {
		// The route's own timers must fire first: only they lead to a retry. Attempts that time out do not count as traffic.
		if action.GetTimeout().AsDuration() == 0 {
			limits := &structpb.Struct{}
			mustDecode(r.Answers, limits)
			wait *= time.Duration(limits.GetFields()["attempts"].GetNumberValue() + 1)
		}
		longer := rule.Encode(&routev3.RouteAction{IdleTimeout: duration(wait + time.Second)})
		if out.Other = slices.Concat(r.Other, longer); r.Idempotent != nil {
			out.Idempotent = slices.Concat(r.Idempotent, longer)
		}
	}
	// Envoy retries or mirrors a request only if its body fits into the buffer.
	if !s.BufferBytes.Set && (r.Answers != nil || len(r.Mirrors) > 0) {
		out.Route = slices.Concat(r.Route, replayBuffer)
	}
	return &out
}

var replayBuffer = rule.Encode(&routev3.Route{RequestBodyBufferLimit: wrapperspb.UInt64(tuning.BodyBuffer)})

// mustDecode decodes a fragment that package config encoded.
func mustDecode(f rule.Fragment, into proto.Message) {
	if err := proto.Unmarshal(f, into); err != nil {
		panic(fmt.Sprintf("translate: %v", err))
	}
}
