package translate

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// The filters of EnvoyFilters join the chains that routes already have for policies. A proxy without any therefore runs nothing
// more, and a new filter closes no connection. See docs/design/xds.md#envoyfilter.

// extensionsAt returns what the EnvoyFilters of a guard do at a place. One that denies instead does nothing else.
func extensionsAt(g rule.Guard, p envoyfilter.Place) *envoyfilter.Applied {
	var all []*envoyfilter.Extension
	for _, a := range g.Said {
		if a.Extension != nil && a.Effect == "" {
			all = append(all, a.Extension)
		}
	}
	applied := &envoyfilter.Applied{}
	if len(all) > 0 {
		*applied = envoyfilter.At(all, p)
	}
	return applied
}

// Extend gives the servers of a gateway their EnvoyFilters.
func Extend(ways []*Way, g rule.Guard) {
	for _, w := range ways {
		p := envoyfilter.Place{Gateway: true, Ports: []uint32{w.Port, w.ExposedPort()}, SNI: w.Names}
		if s := w.Server; s != nil {
			p.Server, p.PortName = s.Object.Namespace+"/"+s.Object.Name, s.PortName
		}
		w.extensions, w.lax = *extensionsAt(g, p), g.Lax
		w.copiesClaims = slices.ContainsFunc(g.Issuers(), func(i rule.Issuer) bool { return i.SetsHeaders })
		w.patchSites()
		w.findUnlisted()
	}
}

// extensions returns those of an application's port.
func (in *inbound) extensions(p *appPort) *envoyfilter.Applied {
	ports := []uint32{p.number}
	for _, s := range p.http() {
		for _, port := range s.Ports {
			if s.TargetPortAt(in.workload, port) == p.number {
				ports = append(ports, port.Number)
			}
		}
	}
	return extensionsAt(in.guard, envoyfilter.Place{Ports: ports})
}

// inserted returns the filters of a stage.
func inserted(e *envoyfilter.Applied, stage int) (out []*corev3.TypedExtensionConfig) {
	for _, f := range e.Stages[stage] {
		config := &anypb.Any{TypeUrl: f.Config.TypeURL, Value: f.Config.Value}
		if f.Kind == envoyfilter.Authorization {
			config = pack(withFailover(decoded(f.Config.Value, &extauthzv3.ExtAuthz{})))
		}
		out = append(out, &corev3.TypedExtensionConfig{Name: envoyfilter.Prefix + f.Name, TypedConfig: config})
	}
	return out
}

// withFailover makes an authorization check fail over like that of a CUSTOM policy, unless the filter has its own retries.
func withFailover(f *extauthzv3.ExtAuthz) *extauthzv3.ExtAuthz {
	if s := f.GetGrpcService(); s.GetEnvoyGrpc() != nil && s.RetryPolicy == nil && s.GetEnvoyGrpc().RetryPolicy == nil {
		s.RetryPolicy, s.InitialMetadata = repeatableCalls.policy, append(s.InitialMetadata, repeatableCalls.headers...)
	}
	if s := f.GetHttpService(); s != nil && s.RetryPolicy == nil {
		proto.Merge(s, &extauthzv3.HttpService{
			RetryPolicy: repeatableCalls.policy, AuthorizationRequest: &extauthzv3.AuthorizationRequest{HeadersToAdd: repeatableCalls.headers},
		})
	}
	return f
}

// routeSettings returns the merged fields of the patches that keep selects, from one level to another.
//
// Within a route's chain, Envoy ignores a FilterConfig. A disabled filter therefore gets the setting that disables its own type.
// Only routes get it, because a JWT filter has no setting with which a route could enable it again.
func routeSettings(e *envoyfilter.Applied, keep func(envoyfilter.Route) bool, from, to envoyfilter.Level) *routev3.Route {
	out, disabled := &routev3.Route{}, map[string]bool{}
	for level := envoyfilter.OfConfiguration; level <= to; level++ {
		for _, r := range e.Routes {
			if r.Level != level || !keep(r) {
				continue
			}
			maps.Copy(disabled, r.Disables)
			if level >= from {
				proto.Merge(out, decoded(r.Fields, &routev3.Route{}))
			}
		}
	}
	for _, f := range e.Filters() {
		if off, set := disabled[f.Name]; to == envoyfilter.OfRoute && (off || !set && f.Disabled) {
			proto.Merge(out, &routev3.Route{TypedPerFilterConfig: map[string]*anypb.Any{envoyfilter.Prefix + f.Name: turnedOff[f.Kind]}})
		}
	}
	return out
}

var turnedOff = map[envoyfilter.Kind]*anypb.Any{
	envoyfilter.Authorization: pack(&extauthzv3.ExtAuthzPerRoute{Override: &extauthzv3.ExtAuthzPerRoute_Disabled{Disabled: true}}),
	envoyfilter.JWT:           pack(&jwtv3.PerRouteConfig{RequirementSpecifier: &jwtv3.PerRouteConfig_Disabled{Disabled: true}}),
	envoyfilter.Lua:           pack(&luav3.LuaPerRoute{Override: &luav3.LuaPerRoute_Disabled{Disabled: true}}),
	// A limit without filter_enabled applies to no request, but must have a bucket.
	envoyfilter.RateLimit: pack(&localv3.LocalRateLimit{
		StatPrefix: "disabled", TokenBucket: &typev3.TokenBucket{MaxTokens: 1, FillInterval: duration(time.Hour)},
	}),
}

func forHost(r *routev3.Route) *routev3.VirtualHost {
	return &routev3.VirtualHost{
		RequestHeadersToAdd: r.RequestHeadersToAdd, RequestHeadersToRemove: r.RequestHeadersToRemove,
		ResponseHeadersToAdd: r.ResponseHeadersToAdd, ResponseHeadersToRemove: r.ResponseHeadersToRemove,
		TypedPerFilterConfig: r.TypedPerFilterConfig,
	}
}

// extendInbound adds the settings of every level to a sidecar's virtual host, whose routes Istio knows as one.
func extendInbound(host *routev3.VirtualHost, e *envoyfilter.Applied) {
	keep := func(r envoyfilter.Route) bool { return r.OnHost("*") && r.OnRoute("default", "ROUTE") }
	proto.Merge(host, forHost(routeSettings(e, keep, envoyfilter.OfConfiguration, envoyfilter.OfRoute)))
}

// extendedConfiguration returns fields of the way's route configuration.
func (w *Way) extendedConfiguration() rule.Fragment {
	r := routeSettings(&w.extensions, func(envoyfilter.Route) bool { return true }, envoyfilter.OfConfiguration, envoyfilter.OfConfiguration)
	return rule.Encode(&routev3.RouteConfiguration{
		RequestHeadersToAdd: r.RequestHeadersToAdd, RequestHeadersToRemove: r.RequestHeadersToRemove,
		ResponseHeadersToAdd: r.ResponseHeadersToAdd, ResponseHeadersToRemove: r.ResponseHeadersToRemove,
		TypedPerFilterConfig: r.TypedPerFilterConfig,
	})
}

// extendSite adds their settings to the routes of a site. It returns fields of its virtual host, and of the route for requests
// that match no other.
func (w *Way) extendSite(s *Site, routes []Linked) (host, last rule.Fragment) {
	if len(w.extensions.Routes)+len(w.extensions.Filters()) == 0 {
		return nil, nil
	}
	e := &envoyfilter.Applied{Stages: w.extensions.Stages, Routes: s.patches}
	settings := func(route Linked, level envoyfilter.Level) *routev3.Route {
		return routeSettings(e, w.onRoute(route), level, level)
	}
	for i := range routes {
		withFilter(routes[i:i+1], rule.Filter{Route: rule.Encode(settings(routes[i], envoyfilter.OfRoute))})
	}
	return rule.Encode(forHost(settings(Linked{}, envoyfilter.OfHost))), rule.Encode(settings(Linked{}, envoyfilter.OfRoute))
}

// overlay sets the fields of a message that part has. Unlike [proto.Merge] it replaces lists, durations and wrappers, so a
// timeout can become 0.
func overlay(m, part protoreflect.Message) {
	part.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && !f.IsList() && !strings.HasPrefix(string(f.Message().FullName()), "google.protobuf.") {
			overlay(m.Mutable(f).Message(), v.Message())
		} else {
			m.Set(f, v)
		}
		return true
	})
}

// tune applies one kind of setting to a message.
func tune[M proto.Message](m M, e *envoyfilter.Applied, part func(envoyfilter.Tuning) []byte) (tuned bool) {
	for _, t := range e.Tunings {
		if fields := part(t); fields != nil {
			in := m.ProtoReflect().New()
			mustDecode(fields, in.Interface())
			overlay(m.ProtoReflect(), in)
			tuned = true
		}
	}
	return tuned
}

func tuneManager(m *hcmv3.HttpConnectionManager, e *envoyfilter.Applied) {
	if len(e.Tunings) == 0 {
		return
	}
	m.ServerHeaderTransformation = hcmv3.HttpConnectionManager_OVERWRITE // Istio's, which a patch cannot set, because it is zero
	tune(m, e, func(t envoyfilter.Tuning) []byte { return t.HTTPConnectionManager })
	if m.ServerName == "" && m.ServerHeaderTransformation == hcmv3.HttpConnectionManager_OVERWRITE {
		m.ServerHeaderTransformation = hcmv3.HttpConnectionManager_PASS_THROUGH
	}
	if m.StreamFlushTimeout != nil {
		m.StreamFlushTimeout = m.StreamIdleTimeout
	}
}

func (w *Way) tuneTLS(context *tlsv3.CommonTlsContext) {
	params := &tlsv3.TlsParameters{}
	if proto.Merge(params, context.GetTlsParams()); tune(params, &w.extensions, func(t envoyfilter.Tuning) []byte { return t.TLSParameters }) {
		context.TlsParams = params
	}
}

// proxyProtocol returns how the port reads PROXY headers, or nil if it does not. The mesh's setting spares the ports that only
// sidecars use, because they send none.
func (d *Door) proxyProtocol(guard rule.Guard) *proxyprotocolv3.ProxyProtocol {
	config := &proxyprotocolv3.ProxyProtocol{}
	if tune(config, d.extensions(guard), func(t envoyfilter.Tuning) []byte { return t.ProxyProtocol }) ||
		guard.Gateway.ProxyProtocol && slices.ContainsFunc(d.Ways, func(w *Way) bool { return !w.Mesh }) {
		return config
	}
	return nil
}

func (d *Door) extensions(guard rule.Guard) *envoyfilter.Applied {
	return extensionsAt(guard, envoyfilter.Place{Gateway: true, Ports: []uint32{d.Port, d.Ways[0].ExposedPort()}})
}

// extend gives the port's listener the settings of EnvoyFilters, and the PROXY protocol unless that is nil.
func (d *Door) extend(l *listenerv3.Listener, guard rule.Guard, proxy *proxyprotocolv3.ProxyProtocol) {
	tune(l, d.extensions(guard), func(t envoyfilter.Tuning) []byte { return t.Listener })
	if proxy == nil {
		return
	}
	l.ListenerFilters = slices.Insert(l.ListenerFilters, 0, &listenerv3.ListenerFilter{
		Name: "envoy.filters.listener.proxy_protocol", ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: pack(proxy)},
	})
	if l.ListenerFiltersTimeout == nil {
		l.ListenerFiltersTimeout = duration(HandshakeTimeout)
	}
}
