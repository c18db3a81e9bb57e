package translate

import (
	"cmp"
	"fmt"
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbacconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	httprbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	httpstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
)

const (
	setStateFilter = "envoy.filters.http.set_filter_state"
	rbacFilter     = "envoy.filters.http.rbac"
)

// inbound builds the server side of one sidecar.
type inbound struct {
	*view
	out      Resources
	workload *mesh.Workload
	guard    rule.Guard
	families families
	listener *listenerv3.Listener
	// ports choose a filter chain by destination port, in decimal.
	ports map[string]*choice
}

// inbound adds the server side of a sidecar: a chain for each port the workload serves. Any other port is closed, unless clear
// text is taken too: then it is reached as without a sidecar (open.go). A workload that nothing reaches has no inbound listener.
func (v *view) inbound(out Resources, w *mesh.Workload, ports []*appPort, guard rule.Guard, f families) {
	if !w.Address.IsValid() {
		return
	}
	open := Open(guard)
	if len(ports) == 0 && !open {
		return
	}
	l := &listenerv3.Listener{
		Name:                   inboundListener,
		Address:                socketAddress("0.0.0.0", InboundPort),
		TrafficDirection:       corev3.TrafficDirection_INBOUND,
		ListenerFilters:        []*listenerv3.ListenerFilter{originalDst()},
		ListenerFiltersTimeout: duration(HandshakeTimeout),
		TcpKeepalive:           inboundKeepalive(),
		AccessLog:              deniedAtSidecar,
	}
	f.alsoAt(l, "::")
	in := &inbound{view: v, out: out, workload: w, guard: guard, families: f, listener: l, ports: map[string]*choice{}}
	for _, p := range ports {
		in.serve(p)
	}
	var otherPorts *choice
	if open {
		otherPorts = in.forPlaintext(0).open()
	}
	l.FilterChainMatcher = byPort(otherPorts, in.ports)
	in.addInspectors(ports, open)
	out.add(xds.ListenerType, inboundListener, l)
}

// addInspectors adds the listener filters. Envoy closes all connections of a listener when they or their timeout change,
// so they depend on neither the mTLS mode nor the Services, except where an inspector would delay a TCP port's clients.
// A STRICT workload whose policies read the SNI keeps the long timeout, which a slow client cannot use to hide the SNI.
func (in *inbound) addInspectors(ports []*appPort, open bool) {
	l, detects := in.listener, !in.guard.Protocols.NoDetection
	noTLS, noHTTP := slices.Concat(proxyPorts, mesh.OpaquePorts()), slices.Concat(proxyPorts, mesh.OpaquePorts())
	var numbers []uint32
	for _, p := range ports {
		numbers = append(numbers, p.number)
		noTLS = slices.DeleteFunc(noTLS, func(n uint32) bool { return n == p.number })
		if p.declares(mesh.TCP) && !mesh.IsOpaquePort(p.number) {
			noHTTP = append(noHTTP, p.number)
		}
	}
	if detects || !open {
		l.ListenerFilters = append(l.ListenerFilters, exceptOnPorts(tlsInspector(), noTLS))
	} else if len(numbers) > 0 {
		l.ListenerFilters = append(l.ListenerFilters, onPorts(tlsInspector(), numbers))
	}
	if detects && (open || !in.guard.AsksSNI()) {
		l.ListenerFilters = append(l.ListenerFilters, exceptOnPorts(httpInspector(), noHTTP))
		l.ContinueOnListenerFiltersTimeout, l.ListenerFiltersTimeout = true, duration(in.guard.Protocols.DetectionTimeout())
	}
}

func (in *inbound) at(port uint32) place {
	return place{in.workload.Address, in.workload.SecondAddress, port}
}

// chain adds a filter chain to the listener, once, and returns the matcher's action for it.
func (in *inbound) chain(c *listenerv3.FilterChain) *choice {
	if !slices.ContainsFunc(in.listener.FilterChains, func(o *listenerv3.FilterChain) bool { return o.Name == c.Name }) {
		in.listener.FilterChains = append(in.listener.FilterChains, c)
	}
	return take(c.Name)
}

// serve adds the Envoy clusters, routes and filter chains of a Service's port.
func (in *inbound) serve(p *appPort) {
	if p.closed {
		in.ports[fmt.Sprint(p.number)] = in.chain(&listenerv3.FilterChain{Name: closedChain})
		return
	}
	for _, protocol := range p.protocols() {
		in.out.add(xds.ClusterType, p.name(protocol), appCluster(in.workload, p, protocol, in.guard.Protocols, in.families))
	}
	var http, tcp *choice
	if p.detects || p.declaresHTTP() {
		in.out.add(xds.RouteType, InboundName(p.number), in.withIstio().forPlaintext(p.number).forExports(p, p.http()).inboundRoutes(p))
		http = in.mtlsChain(p.name(p.httpProtocol()), in.httpContext(p), in.inboundHTTP(p))
	}
	if p.detects || p.declares(mesh.TCP) {
		tcp = in.inboundTCP(p)
	}
	to := cmp.Or(http, tcp)
	if http != nil && tcp != nil {
		// The protocol is unknown if the ClientHello is late. The handshake then fails, and the client connects again.
		late := in.chain(&listenerv3.FilterChain{Name: closedChain})
		if in.trust.IstioDomain != "" {
			late = in.withIstio().lateIstio(p)
		}
		to = nested(firstOf(late, when(isHTTP(), http), when(isTLS(), tcp)))
	}
	if mode, _ := in.guard.Mode(p.number); mode == rule.Permissive {
		meshed := isSidecar()
		if in.trust.IstioDomain != "" {
			meshed = either(meshed, isIstio()) // a DestinationRule can set another SNI
		}
		to = nested(firstOf(in.forPlaintext(p.number).plaintext(p), when(meshed, to)))
	}
	in.ports[fmt.Sprint(p.number)] = to
}

func (in *inbound) mtlsChain(name string, tls *tlsv3.DownstreamTlsContext, filters []*listenerv3.Filter) *choice {
	return in.chain(&listenerv3.FilterChain{
		Name:            name,
		TransportSocket: transportSocket(tls),
		// A stranger who connects and says nothing more is not kept.
		TransportSocketConnectTimeout: duration(HandshakeTimeout),
		Filters:                       filters,
		Metadata:                      in.closing(),
	})
}

// closing makes chains others when a root has gone that was in other hands: Envoy drains the connections of a chain that
// changes, and each new one begins with a handshake.
func (v *view) closing() *corev3.Metadata {
	if v.trust.Closed == 0 {
		return nil
	}
	epoch := structpb.NewNumberValue(float64(v.trust.Closed))
	return &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{"isthmus": {Fields: map[string]*structpb.Value{"closed_epoch": epoch}}}}
}

// httpContext admits every member's workloads to the handshake; each request is then judged by the route's
// rules, so that a change acts at once and on live connections.
func (in *inbound) httpContext(p *appPort) *tlsv3.DownstreamTlsContext {
	common := commonContext(alpnHTTP)
	if in.guard.Protocols.PreserveHeaderCase && p.declares(mesh.HTTP) {
		common.AlpnProtocols = []string{alpnHTTP1, alpnHTTP}
	}
	common.ValidationContextType = &tlsv3.CommonTlsContext_ValidationContextSdsSecretConfig{ValidationContextSdsSecretConfig: sds(RootSecret)}
	return downstreamContext(common)
}

// inboundTCPContext admits the callers only: where the server speaks first, rules that wait for the client's first
// byte come too late.
func (v *view) inboundTCPContext(c callers, admitted *matcherv3.StringMatcher) *tlsv3.DownstreamTlsContext {
	common, anchors := commonContext(), AnchorSecret
	if len(c.links) > 0 || c.istio != "" {
		anchors = LinkedSecret
	}
	if c.onlyTLS12 {
		common.TlsParams = &tlsv3.TlsParameters{
			TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_2,
		}
	}
	common.ValidationContextType = combined(anchors, []*tlsv3.SubjectAltNameMatcher{uriMatcher(admitted)})
	return downstreamContext(common)
}

// inboundHTTP tells the application who calls (XFCC), refuses whom the route does not admit, and marks the answers it
// makes itself because the application could not be reached.
func (in *inbound) inboundHTTP(p *appPort) []*listenerv3.Filter {
	guard := in.guard
	m := connectionManager(mesh.InboundStatName(p.number), InboundName(p.number), guard.Paths, guard.Protocols)
	calls := atServer(p.asked(p.httpProtocol()))
	serveSidecars(m, guard.Protocols, calls, true, p.keepVersion(versionFromSidecar), requestPolicyLogs(calls)...)
	m.HttpFilters = chain(append([]rule.Filter{
		{Place: rule.PeerPlace, HTTP: httpFilter(setStateFilter, &httpstatev3.Config{OnRequestHeaders: []*statevaluev3.FilterStateValue{setSaid()}})},
		{Place: rule.AuthorizationPlace, HTTP: denyByDefault()},
		{Place: rule.RouterPlace, HTTP: httpFilter(routerFilter, router(guard.Protocols))},
	}, p.httpFilters()...)...)
	tuneManager(m, in.extensions(p))
	// Routes match the client's identity, so it is stored before the first request.
	return append([]*listenerv3.Filter{identifyClient(setPeer()...)}, managed(m)...)
}

// serveSidecars prepares a connection manager for requests that arrive over mTLS. keep copies headers before they are sanitized.
func serveSidecars(m *hcmv3.HttpConnectionManager, settings rule.Protocols, calls side, grpc bool,
	keep []*mutationv3.HeaderMutation, logs ...*accesslogv3.AccessLog) {
	m.Http2ProtocolOptions = tuning.MeshHTTP2()
	m.CommonHttpProtocolOptions.MaxHeadersCount, m.MaxRequestHeadersKb = u32(resilience.PassedHeaderFields), u32(resilience.PassedHeaderKB)
	if settings.B3 { // Istio's sidecars send no traceparent
		keep = following(settings, keep...)
	}
	m.EarlyHeaderMutationExtensions = append(sanitize(append(keep, fromSidecar()...)), defaultToHTTP...)
	m.ForwardClientCertDetails = hcmv3.HttpConnectionManager_SANITIZE_SET
	reportHTTP(m)
	m.AccessLog, m.Tracing = slices.Concat(m.AccessLog, logs, calls.requests(grpc)), ifTracing(settings, calls.traced())
	m.AccessLog = append(m.AccessLog, calls.deniedRequests(exportVerdict))
	m.SetCurrentClientCertDetails = &hcmv3.HttpConnectionManager_SetCurrentClientCertDetails{Uri: true}
	m.LocalReplyConfig = &hcmv3.LocalReplyConfig{Mappers: []*hcmv3.ResponseMapper{
		cutRetry(), // the first mapper that matches applies
		marked(flagged("UF"), resilience.UnreachedHeader), // could not connect
		marked(flagged("UC"), resilience.CutHeader),       // the connection ended under the request
		marked(refused(), resilience.UnreachedHeader),     // the caller does not know yet what is exported to it: others may serve it
		deniedRetry,
	}}
}

// defaultToHTTP sets x-forwarded-proto in requests that the client's proxy has passed as bytes, as it does for a headless Service.
// Envoy would derive https from mesh mTLS.
var defaultToHTTP = []*corev3.TypedExtensionConfig{{
	Name: "envoy.http.early_header_mutation.header_mutation",
	TypedConfig: pack(&earlyv3.HeaderMutation{Mutations: []*mutationv3.HeaderMutation{{Action: &mutationv3.HeaderMutation_Append{
		Append: &corev3.HeaderValueOption{
			Header: &corev3.HeaderValue{Key: "x-forwarded-proto", Value: "http"}, AppendAction: corev3.HeaderValueOption_ADD_IF_ABSENT,
		},
	}}}}),
}}

// denyByDefault admits no request unless its route has a policy.
func denyByDefault() *hcmv3.HttpFilter {
	return httpFilter(rbacFilter, &httprbacv3.RBAC{Rules: &rbacconfigv3.RBAC{Action: rbacconfigv3.RBAC_ALLOW}})
}

func managed(m *hcmv3.HttpConnectionManager) []*listenerv3.Filter {
	return []*listenerv3.Filter{filter("envoy.filters.network.http_connection_manager", m)}
}

// marked adds a header to the answers that Envoy makes itself for a reason.
func marked(reason *accesslogv3.AccessLogFilter, header string) *hcmv3.ResponseMapper {
	return &hcmv3.ResponseMapper{
		Filter: reason,
		HeadersToAdd: []*corev3.HeaderValueOption{{
			Header:       &corev3.HeaderValue{Key: header, Value: "1"},
			AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
		}},
	}
}

// flagged is a reason that Envoy names with a response flag.
func flagged(flag string) *accesslogv3.AccessLogFilter {
	return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslogv3.ResponseFlagFilter{Flags: []string{flag}},
	}}
}

// refused is that the service is not exported to the caller: of the answers that Envoy makes itself the only ones with status
// 403 are refusals, and of those let in by the filter of callers, which says so, a policy refused the others. That is for good.
func refused() *accesslogv3.AccessLogFilter {
	status := &accesslogv3.StatusCodeFilter{Comparison: &accesslogv3.ComparisonFilter{
		Op: accesslogv3.ComparisonFilter_EQ,
		// Nobody sets the runtime's key, which Envoy wants to have a name.
		Value: &corev3.RuntimeUInt32{DefaultValue: 403, RuntimeKey: "isthmus.refused"},
	}}
	// Envoy writes "allowed" down before it goes on, and "denied" after the answer: then there is nothing yet.
	notAdmitted := &matcherv3.MetadataMatcher{
		Filter: rbacFilter,
		Path:   []*matcherv3.MetadataMatcher_PathSegment{{Segment: &matcherv3.MetadataMatcher_PathSegment_Key{Key: "enforced_engine_result"}}},
		Value: &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_StringMatch{
			StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "denied"}},
		}},
	}
	return &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_AndFilter{AndFilter: &accesslogv3.AndFilter{
		Filters: []*accesslogv3.AccessLogFilter{
			{FilterSpecifier: &accesslogv3.AccessLogFilter_StatusCodeFilter{StatusCodeFilter: status}},
			{FilterSpecifier: &accesslogv3.AccessLogFilter_MetadataFilter{MetadataFilter: &accesslogv3.MetadataFilter{Matcher: notAdmitted, MatchIfKeyNotFound: yes()}}},
		},
	}}}
}

// inboundRoutes sends everything to the application, from whom may call it. It arrives by RDS, so that a revocation
// acts on the next request of a connection that lives on.
func (in *inbound) inboundRoutes(p *appPort) *routev3.RouteConfiguration {
	asks := in.accessOfRoute(in.guard, p.http(), false, in.extensions(p))
	allowed := in.callersAt(admission.EdgeDenied(in.guard, p.number), p.http(), in.trust.Refused)
	hasPolicies := len(asks) > 0
	asks[rbacFilter] = pack(&httprbacv3.RBACPerRoute{Rbac: &httprbacv3.RBAC{Rules: in.rbac(allowed)}})
	config := in.appRoutes(p, InboundName(p.number), asks)
	host := config.VirtualHosts[0]
	if !hasPolicies {
		host.Routes = in.withShortcuts(allowed, host.Routes)
	}
	host.Routes = in.withoutReplaced(host.Routes)
	return config
}

// appRoutes returns a route configuration that leads to the application, with per-filter configuration for policies.
func (in *inbound) appRoutes(p *appPort, name string, policies map[string]*anypb.Any) *routev3.RouteConfiguration {
	routes, remove := p.routes(), append([]string{traffic.PeerHeader, saidHeader, keptVersionHeader}, forgedIdentity...)
	if p.httpProtocol() == mesh.HTTP { // an application that speaks HTTP/1.1 may be a forward proxy
		if tunnel := in.inboundConnect(in.guard, p.name(mesh.HTTP)); tunnel != nil {
			routes = slices.Insert(routes, 0, tunnel)
		}
	}
	host := &routev3.VirtualHost{Name: name, Domains: []string{"*"}, TypedPerFilterConfig: policies, Routes: routes}
	if p.originalPath {
		host.RequestHeadersToAdd, remove = copyHeader(rewrittenHeader, originalPathHeader), append(remove, rewrittenHeader)
	}
	extendInbound(host, in.extensions(p))
	return &routev3.RouteConfiguration{Name: name, RequestHeadersToRemove: remove, VirtualHosts: []*routev3.VirtualHost{host}}
}
