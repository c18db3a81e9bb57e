package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/tuning"
)

// MeshSettingsName is the name of the one MeshSettings of a cluster; it is in mesh.SystemNamespace.
const MeshSettingsName = "default"

// patterns notes a list of header fields.
const patterns = "Header names. `x*` matches a prefix and `*x` a suffix."

// meshSettingsFields says what is done with each field of isthmus.dev MeshSettings: our own, and those of Istio's MeshConfig.
var meshSettingsFields = fieldTable(settingFields(), sinkFields, protocolFields, gatewaySettingsFields, meshLocalityFields, serviceSettingsFields, meshDefaultFields, []field{
	{path: "spec.rootNamespace", standard: "istio-system", ours: "`isthmus-system`, then `istio-system`", note: "Policies, DestinationRules, Sidecars, Telemetries and ObserverGrants in the root namespace apply to all namespaces. If you set this field, that namespace replaces both default root namespaces.", test: "explain TestIstioSystemIsARootNamespace"},
	{path: "spec.trustDomainAliases", note: "Authorization policies treat these trust domains as the cluster's own. Adding an alias does not make proxies trust another CA.", test: "explain TestTrustDomainAliases"},
	{path: "spec.defaultServiceExportTo", standard: "*", note: "Applies to imported services, ServiceEntries without `exportTo`, and Services without the annotation " + annotationNamespaces + ". Accepts " + exportNote, test: "explain TestDefaultExportTo"},
	{path: "spec.defaultVirtualServiceExportTo", standard: "*", note: "Applies to VirtualServices without `exportTo`. Accepts " + exportNote, test: "explain TestDefaultExportTo"},
	{path: "spec.defaultDestinationRuleExportTo", standard: "*", note: "Applies to DestinationRules without `exportTo`. Accepts " + exportNote, test: "explain TestDefaultExportTo"},
	{path: "spec.outboundTrafficPolicy.mode", values: []string{"ALLOW_ANY", "REGISTRY_ONLY"}, standard: "ALLOW_ANY", note: "REGISTRY_ONLY resets connections to destinations that are not a known service, including pod IPs. An empty `outboundTrafficPolicy: {}` means REGISTRY_ONLY, as in Istio.", test: "translate/build TestMeshSettings"},
	{path: "spec.pathNormalization.normalization", values: []string{"DEFAULT", "BASE", "MERGE_SLASHES", "DECODE_AND_MERGE_SLASHES"}, standard: "BASE", note: "This cluster's proxies normalize paths before routing and authorization.", test: "translate TestPathNormalization"},
	{path: "spec.defaultConfig.gatewayTopology.numTrustedProxies", standard: "0", note: "The number of trusted proxies in front of the ingress gateways. `remoteIpBlocks` then uses the client address that those proxies recorded in `x-forwarded-for`. The gateways also accept `x-forwarded-proto` and `traceparent`. With 0, none of these headers is trusted.", test: "translate TestDoor"},
	{path: "spec.extensionProviders.name", note: "The name that an AuthorizationPolicy or Telemetry refers to.", test: "config testdata/settings.txtar"},
}, beneath([]string{"spec.extensionProviders.envoyExtAuthzHttp", "spec.extensionProviders.envoyExtAuthzGrpc"}, []field{
	{path: "service", note: "`HOST` or `NAMESPACE/HOST` of a service, not an IP address. With the `NAMESPACE/` prefix, all clients use only the ServiceEntries of that namespace for this host. As in Istio, a short name such as `authz` is not expanded: the provider is ignored with a warning, and its policies deny.", test: "config testdata/settings.txtar"},
	{path: "port", test: "config testdata/settings.txtar"},
	{path: "timeout", standard: "600s", test: "config testdata/settings.txtar"},
	{path: "failOpen", standard: "false", test: "config testdata/settings.txtar"},
	{path: "clearRouteCache", standard: "false", test: "config testdata/settings.txtar"},
	{path: "statusOnError", standard: "403", test: "config testdata/settings.txtar"},
	{path: "includeRequestBodyInCheck.maxRequestBytes", note: "At most 1 MiB.", test: "config testdata/settings.txtar"},
	{path: "includeRequestBodyInCheck.allowPartialMessage", standard: "false", test: "config testdata/settings.txtar"},
	{path: "includeRequestBodyInCheck.packAsBytes", standard: "false", note: "No effect with `envoyExtAuthzHttp`.", test: "config testdata/settings.txtar"},
}), beneath([]string{"spec.extensionProviders.envoyExtAuthzHttp"}, []field{
	{path: "pathPrefix", test: "config testdata/settings.txtar"},
	{path: "includeHeadersInCheck", note: "Deprecated form of `includeRequestHeadersInCheck`, which takes precedence.", test: "config testdata/settings.txtar"},
	{path: "includeRequestHeadersInCheck", note: patterns, test: "config testdata/settings.txtar"},
	{path: "includeAdditionalHeadersInCheck", test: "config testdata/settings.txtar"},
	{path: "headersToUpstreamOnAllow", note: patterns + " The proxy [removes a client's own](http.md#header-spellings) from requests.",
		test: "config testdata/settings.txtar"},
	{path: "headersToDownstreamOnDeny", standard: "all", note: patterns, test: "config testdata/settings.txtar"},
	{path: "headersToDownstreamOnAllow", note: patterns, test: "config testdata/settings.txtar"},
}))

// Bounds of what a server that decides about calls may ask for.
const (
	maxAuthorizers = 64
	maxCheckedBody = 1 << 20
	maxProxies     = 16 // before a gateway
	checkTimeout   = 600 * time.Second
)

// lowerMeshSettings makes what counts for the whole mesh.
func lowerMeshSettings(m *maker, spec *meshconfig.MeshConfig) *rule.Object {
	if m.item.Name != MeshSettingsName || m.item.Namespace != mesh.SystemNamespace {
		m.invalid([]any{"metadata", "name"}, "MeshSettings must be named %s and be in namespace %s", MeshSettingsName, mesh.SystemNamespace)(
			"set name: %s and namespace: %s", MeshSettingsName, mesh.SystemNamespace)
	}
	out := &rule.Mesh{Origin: m.origin(), Root: spec.RootNamespace, Authorizers: map[string]*rule.Authorizer{}, Sinks: map[string]*rule.Sink{}}
	if spec.RootNamespace != "" && !mesh.IsLabel(spec.RootNamespace) {
		m.invalid([]any{"spec", "rootNamespace"}, "namespace %q is not a DNS-1123 label", spec.RootNamespace)
	}
	m.tenancy(spec, out)
	out.HostOwners, out.Istio = m.hostOwners(), m.istioTrust()
	out.IstioGateways = m.istioGateways(out.Istio != nil)
	out.Protocols, out.FailureDetection = m.protocolSettings(spec), resilience.Profile(m.setting(settings.FailureDetection).Text)
	out.Localities.Spill, out.Localities.Boundaries = m.spill(), m.meshBoundaries(spec)
	out.LoadAllHosts = m.setting(settings.LoadHosts).Text == "All"
	out.TrustEdge = m.setting(settings.TrustEdge).Optional()
	out.StrictGuards = m.setting(settings.StrictGuards).Optional()
	out.RequireGuards, out.Tracing = m.setting(settings.RequireGuards).Optional(), m.meshTracing(spec.GetDefaultConfig().GetTracing())
	out.LuaNamespaces, out.GatewayNamespaces = m.namespaceList(settings.LuaNamespaces), m.namespaceList(settings.GatewayNamespaces)
	out.Protocols.TCPKeepalive = m.meshKeepalive(spec)
	out.Protocols.RouteByHost = m.setting(settings.RouteByHost).Bool
	out.Global = m.setting(settings.Global).Bool
	if spec.OutboundTrafficPolicy != nil {
		m.emptyOutboundPolicy()
		out.Closed = spec.OutboundTrafficPolicy.Mode == meshconfig.MeshConfig_OutboundTrafficPolicy_REGISTRY_ONLY
	}
	switch spec.GetPathNormalization().GetNormalization() {
	case meshconfig.MeshConfig_ProxyPathNormalization_MERGE_SLASHES:
		out.Paths = rule.Paths{MergeSlashes: true}
	case meshconfig.MeshConfig_ProxyPathNormalization_DECODE_AND_MERGE_SLASHES:
		out.Paths = rule.Paths{MergeSlashes: true, DecodeSlashes: true}
	}
	if out.Proxies = spec.GetDefaultConfig().GetGatewayTopology().GetNumTrustedProxies(); out.Proxies > maxProxies {
		m.invalid([]any{"spec", "defaultConfig", "gatewayTopology", "numTrustedProxies"}, "%d trusted proxies exceed the limit of %d", out.Proxies, maxProxies)(
			"count only proxies that all ingress traffic passes through: clients can forge the other addresses in x-forwarded-for")
	}
	out.Gateway = m.gatewaySettings(spec.GetDefaultConfig())
	out.Protocols.WideGateways = out.Gateway.StreamWindow.Value >= tuning.WideWindow
	out.Unreachable = rule.UnreachablePolicy(m.setting(settings.UnreachableExporters).Text)
	if lb := spec.LocalityLbSetting; lb != nil {
		out.Localities.Setting = m.locality(lb, []any{"spec", "localityLbSetting"})
	}
	if len(spec.ExtensionProviders) > maxAuthorizers {
		m.invalid([]any{"spec", "extensionProviders"}, "%d providers exceed the limit of %d", len(spec.ExtensionProviders), maxAuthorizers)
		return nil
	}
	names := map[string]bool{}
	for i, p := range spec.ExtensionProviders {
		at := []any{"spec", "extensionProviders", i}
		switch {
		case p.GetName() == "":
			m.invalid(at, "a provider needs a name")
		case names[p.Name]:
			m.invalid(append(at, "name"), "two providers are named %q", p.Name)("give each provider a unique name")
		case p.GetEnvoyExtAuthzHttp() != nil:
			out.Authorizers[p.Name] = m.authorizer(p.Name, p.GetEnvoyExtAuthzHttp(), append(at, "envoyExtAuthzHttp"))
		case p.GetEnvoyExtAuthzGrpc() != nil:
			out.Authorizers[p.Name] = m.authorizer(p.Name, p.GetEnvoyExtAuthzGrpc(), append(at, "envoyExtAuthzGrpc"))
		case !m.sink(p, out, at):
			m.invalid(at, "provider %q has no type", p.Name)("set envoyExtAuthzHttp or envoyExtAuthzGrpc for external authorization, or envoyFileAccessLog for access logs")
		}
		names[p.GetName()] = true
	}
	m.omitShortNamed(out.Authorizers)
	m.oneNamespaceEach(out.Authorizers)
	m.report(spec, out)
	return &rule.Object{Name: m.item.ID(), Mesh: out, Source: m.whole}
}

// mayChange are the header fields that a server may change in requests that it lets in: it says who gets in, and neither who calls nor how
// proxies send a request on.
var mayChange = &mutationv3.HeaderMutationRules{
	AllowAllRouting:    wrapperspb.Bool(true),
	DisallowExpression: &matcherv3.RegexMatcher{Regex: `x-(envoy|isthmus)-.*|x-forwarded-client-cert`},
}

type httpProvider = meshconfig.MeshConfig_ExtensionProvider_EnvoyExternalAuthorizationHttpProvider

// provider is what both kinds of servers have.
type provider interface {
	GetService() string
	GetPort() uint32
	GetTimeout() *durationpb.Duration
	GetFailOpen() bool
	GetClearRouteCache() bool
	GetStatusOnError() string
	GetIncludeRequestBodyInCheck() *meshconfig.MeshConfig_ExtensionProvider_EnvoyExternalAuthorizationRequestBody
}

// authorizer makes the filters that ask a server, as far as they do not depend on which calls it is asked about.
func (m *maker) authorizer(name string, p provider, at []any) *rule.Authorizer {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	a := &rule.Authorizer{Origin: m.origin(at...), Name: name, Server: m.server(p, at)}
	if namespace, _, qualified := strings.Cut(p.GetService(), "/"); qualified {
		a.Namespace = namespace
	}
	timeout := durationpb.New(checkTimeout)
	if t := p.GetTimeout(); t != nil {
		if timeout = t; t.AsDuration() < time.Millisecond || t.AsDuration() > time.Hour {
			m.invalid(below("timeout"), "%s is not between 1ms and 1h", t.AsDuration())
		}
	}
	filter := &extauthzv3.ExtAuthz{
		TransportApiVersion: corev3.ApiVersion_V3, FailureModeAllow: p.GetFailOpen(), ClearRouteCache: p.GetClearRouteCache(),
		StatusOnError:     &typev3.HttpStatus{Code: typev3.StatusCode_Forbidden},
		ValidateMutations: true, DecoderHeaderMutationRules: mayChange,
	}
	if s := p.GetStatusOnError(); s != "" {
		code, err := strconv.ParseInt(s, 10, 32)
		if filter.StatusOnError.Code = typev3.StatusCode(code); err != nil || typev3.StatusCode_name[int32(code)] == "" || code < 200 {
			m.invalid(below("statusOnError"), "%q is not an HTTP status code", s)("use a number such as 503")
		}
	}
	if b := p.GetIncludeRequestBodyInCheck(); b != nil {
		if b.MaxRequestBytes == 0 || b.MaxRequestBytes > maxCheckedBody {
			m.invalid(below("includeRequestBodyInCheck", "maxRequestBytes"), "%d is not in 1..%d", b.MaxRequestBytes, maxCheckedBody)
		}
		filter.WithRequestBody = &extauthzv3.BufferSettings{MaxRequestBytes: b.MaxRequestBytes, AllowPartialMessage: b.AllowPartialMessage, PackAsBytes: b.PackAsBytes}
	}
	if h, ok := p.(*httpProvider); ok {
		m.asksByHTTP(filter, a, h, timeout, below)
		a.HTTP = rule.Encode(filter)
		return a
	}
	service := &corev3.GrpcService{Timeout: timeout, TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{Authority: string(a.Server.Host)}}}
	filter.Services, filter.IncludePeerCertificate = &extauthzv3.ExtAuthz_GrpcService{GrpcService: service}, true
	a.GRPC, a.HTTP = true, rule.Encode(filter)
	return a
}

// server reads where a server is.
func (m *maker) server(p provider, at []any) rule.Target {
	namespace, host, qualified := strings.Cut(p.GetService(), "/")
	if !qualified {
		namespace, host = "", p.GetService()
	}
	steps := append(slices.Clone(at), "service")
	service, _, ours := mesh.ParseHost(mesh.Host(host))
	switch {
	case !isHostName(host) && !isShortName(host) || qualified && !mesh.IsLabel(namespace):
		m.invalid(steps, "%q is not a fully qualified service name", p.GetService())("for example authz.shop.%s, or shop/authz.example.com", mesh.ClusterLocalDomain)
	case ours && qualified && namespace != service.Namespace:
		m.invalid(steps, "service %s is in namespace %s, not in %s", host, service.Namespace, namespace)
	}
	if p.GetPort() == 0 || p.GetPort() > 65535 {
		m.invalid(append(slices.Clone(at), "port"), "%d is not a port", p.GetPort())
	}
	return rule.Target{Origin: m.origin(steps...), Host: mesh.Host(host), Port: p.GetPort()}
}

// isHostName tells whether a name can be that of a host: two labels or more in lower case, and no address.
func isHostName(name string) bool {
	last := name[strings.LastIndexByte(name, '.')+1:]
	return mesh.IsSubdomain(name) && last != name && strings.Trim(last, "0123456789") != ""
}

// asksByHTTP makes the part of a server that answers copies of requests.
func (m *maker) asksByHTTP(filter *extauthzv3.ExtAuthz, a *rule.Authorizer, h *httpProvider, timeout *durationpb.Duration, below func(...any) []any) {
	s := &extauthzv3.HttpService{
		PathPrefix: h.PathPrefix,
		// What is asked for is the request's own; Envoy wants a URI nevertheless.
		ServerUri: &corev3.HttpUri{Uri: "http://" + string(a.Server.Host), Timeout: timeout},
	}
	if h.PathPrefix != "" && (h.PathPrefix[0] != '/' || !printable(h.PathPrefix) || strings.ContainsAny(h.PathPrefix, "?# ")) {
		m.invalid(below("pathPrefix"), "%q is not a valid path prefix", h.PathPrefix)("start it with a slash, and omit spaces, '?' and '#'")
	}
	included, field := h.IncludeRequestHeadersInCheck, "includeRequestHeadersInCheck"
	if len(included) == 0 {
		//lint:ignore SA1019 it is what people have
		included, field = h.IncludeHeadersInCheck, "includeHeadersInCheck"
	}
	filter.AllowedHeaders = m.fieldNames(included, below(field))
	if len(h.IncludeAdditionalHeadersInCheck) > 0 {
		s.AuthorizationRequest = &extauthzv3.AuthorizationRequest{}
	}
	for _, name := range slices.Sorted(maps.Keys(h.IncludeAdditionalHeadersInCheck)) {
		value, steps := h.IncludeAdditionalHeadersInCheck[name], below("includeAdditionalHeadersInCheck", name)
		if m.changeable(strings.ToLower(name), steps) && m.headerValue(value, steps) {
			s.AuthorizationRequest.HeadersToAdd = append(s.AuthorizationRequest.HeadersToAdd, &corev3.HeaderValue{Key: strings.ToLower(name), Value: value})
		}
	}
	s.AuthorizationResponse = &extauthzv3.AuthorizationResponse{
		AllowedUpstreamHeaders:        m.fieldNames(h.HeadersToUpstreamOnAllow, below("headersToUpstreamOnAllow")),
		AllowedClientHeaders:          m.fieldNames(h.HeadersToDownstreamOnDeny, below("headersToDownstreamOnDeny")),
		AllowedClientHeadersOnSuccess: m.fieldNames(h.HeadersToDownstreamOnAllow, below("headersToDownstreamOnAllow")),
	}
	filter.Services = &extauthzv3.ExtAuthz_HttpService{HttpService: s}
}

// fieldNames matches names of header fields, of which any may begin or end with an asterisk; nil for none.
func (m *maker) fieldNames(names []string, at []any) *matcherv3.ListStringMatcher {
	if len(names) > maxHeaderChanges {
		m.invalid(at, "%d names exceed the limit of %d", len(names), maxHeaderChanges)
		return nil
	}
	var out *matcherv3.ListStringMatcher
	for i, name := range names {
		text := strings.ToLower(strings.Replace(name, "*", "", 1))
		if text != "" && !headerName(text) || name == "" || strings.Count(name, "*") > 1 || strings.Contains(strings.Trim(name, "*"), "*") {
			m.invalid(append(slices.Clone(at), i), "%q is not a valid header name", name)("use name, name* or *name")
			continue
		}
		one := wildText(name)
		one.IgnoreCase = one.GetSafeRegex() == nil
		out = cmp.Or(out, &matcherv3.ListStringMatcher{})
		out.Patterns = append(out.Patterns, one)
	}
	return out
}
