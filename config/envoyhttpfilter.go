package config

import (
	"cmp"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// formerFilterNames are those that Envoy has deprecated and Istio still matches.
var formerFilterNames = map[string]string{
	"envoy.router": envoyfilter.RouterName, "envoy.ext_authz": envoyfilter.AuthorizerName,
	"envoy.cors": "envoy.filters.http.cors", "envoy.fault": "envoy.filters.http.fault", "envoy.lua": "envoy.filters.http.lua",
}

func filterName(name string) string { return cmp.Or(formerFilterNames[name], name) }

// httpFilter compiles the insertion of an HTTP filter.
func (p *envoyPatch) httpFilter() {
	in := &hcmv3.HttpFilter{}
	if !p.decodeEnvoy(p.node, in, p.value) {
		return
	}
	p.only(in, p.value, "name", "typed_config", "disabled", "is_optional")
	if in.Name == "" || in.GetTypedConfig() == nil {
		p.invalid(p.value, "the filter needs a name and a typed_config")("set both")
		return
	}
	config, at := p.unpackAs(in.GetTypedConfig(), p.value.at("typed_config"),
		&extauthzv3.ExtAuthz{}, &jwtv3.JwtAuthentication{}, &localv3.LocalRateLimit{}, &luav3.Lua{})
	if config == nil {
		return
	}
	f := envoyfilter.Filter{Match: p.match, Patch: p.id(), Name: filterName(in.Name), Disabled: in.Disabled}
	f.Kind = envoyfilter.Kind(proto.MessageName(config).Parent().Parent().Name())
	f.Config = encodedMessage(p.filterConfig(config, at))
	anchor := filterName(p.in.GetMatch().GetListener().GetFilterChain().GetFilter().GetSubFilter().GetName())
	switch patch := p.in.Patch; {
	case patch.Operation == istio.EnvoyFilter_Patch_INSERT_BEFORE:
		f.Anchor = anchor
	case patch.Operation == istio.EnvoyFilter_Patch_INSERT_AFTER && anchor != "":
		f.Anchor, f.After = anchor, true
	case patch.Operation == istio.EnvoyFilter_Patch_ADD && patch.FilterClass == istio.EnvoyFilter_Patch_AUTHN:
		f.Anchor = envoyfilter.PoliciesName
	case patch.Operation != istio.EnvoyFilter_Patch_INSERT_FIRST:
		f.Anchor = envoyfilter.RouterName
	}
	p.out.Filters = append(p.out.Filters, f)
}

// filterConfig checks the settings of a filter, or of a route for one. They may name no file, and no Envoy cluster but a host's.
func (p *envoyPatch) filterConfig(config proto.Message, at step) proto.Message {
	switch c := config.(type) {
	case *luav3.Lua:
		deprecated := c.ProtoReflect().Descriptor().Fields().ByName("inline_code") // most filters in use have it
		if code := c.ProtoReflect().Get(deprecated).String(); code != "" && c.DefaultSourceCode == nil {
			c.DefaultSourceCode = &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: code}}
			c.ProtoReflect().Clear(deprecated)
		}
		for _, source := range append(slices.Collect(maps.Values(c.SourceCodes)), c.DefaultSourceCode) {
			p.lua(source, at)
		}
	case *luav3.LuaPerRoute:
		if source := c.GetSourceCode(); source != nil {
			p.lua(source, at)
		}
	case *extauthzv3.ExtAuthz:
		if c.DecoderHeaderMutationRules != nil {
			p.outsideSubset(at.at("decoder_header_mutation_rules"), "a choice of the headers that an authorizer may change")
		}
		c.TransportApiVersion, c.DecoderHeaderMutationRules = corev3.ApiVersion_V3, mayChange
	}
	eachField(config.ProtoReflect(), at, "", func(protoreflect.FieldDescriptor, step, string) bool { return true }, p.checkPart)
	slices.SortFunc(p.out.Servers, func(a, b envoyfilter.Server) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Path, b.Path))
	})
	p.out.Servers = slices.Compact(p.out.Servers)
	p.validate(config, at)
	return config
}

// checkPart checks a message by its type, wherever it is in a filter's settings.
func (p *envoyPatch) checkPart(m proto.Message, at step) {
	switch m := m.(type) {
	case *anypb.Any:
		p.outsideSubset(at, "a nested extension")
	case *corev3.DataSource:
		if m.GetFilename() != "" || m.GetEnvironmentVariable() != "" {
			p.refuse(at, "a filter cannot read the proxy's files or environment")("use inline_string")
		}
	case *corev3.HeaderValue:
		if m.Value, m.RawValue = cmp.Or(m.Value, string(m.RawValue)), nil; p.changeable(strings.ToLower(m.Key), at) {
			p.headerValue(m.Value, at)
		}
	case *corev3.HttpUri:
		m.HttpUpstreamType = &corev3.HttpUri_Cluster{Cluster: p.cluster(m.GetCluster(), false, at.at("cluster"))}
	case *corev3.GrpcService_EnvoyGrpc:
		m.ClusterName = p.cluster(m.ClusterName, true, at.at("cluster_name"))
	case *corev3.GrpcService_GoogleGrpc:
		p.only(m, at, "target_uri", "stat_prefix", "per_stream_buffer_limit_bytes")
		if host, port, err := net.SplitHostPort(strings.TrimPrefix(m.TargetUri, "dns:///")); err != nil ||
			strings.HasPrefix(host, "unix") || strings.Trim(port, "0123456789") != "" {
			p.invalid(at.at("target_uri"), "%.200q is not HOST:PORT", m.TargetUri)("for example authz.shop.svc.cluster.local:9191")
		}
	case *localv3.LocalRateLimit:
		if m.LocalClusterRateLimit != nil {
			p.outsideSubset(at.at("local_cluster_rate_limit"), "a limit that proxies share")
		}
	}
}

// istioCluster matches the names that Istio gives the Envoy clusters of hosts. Ours are the same.
var istioCluster = regexp.MustCompile(`outbound\|([0-9]{1,5})\|([-a-z0-9]*)\|([-a-z0-9.]+)`)

// cluster notes the host of an Envoy cluster, and returns our name for that cluster.
func (p *envoyPatch) cluster(name string, grpc bool, at step) string {
	parts := istioCluster.FindStringSubmatch(name)
	if parts == nil || parts[0] != name {
		p.invalid(at, "%.200q is not the Envoy cluster of a Service or ServiceEntry", name)(
			"use outbound|PORT||HOST, and a ServiceEntry for a host outside the cluster")
		return name
	}
	port, _ := strconv.ParseUint(parts[1], 10, 32) // at most five digits
	host := p.item.ClusterDomain.Canonical(parts[3])
	p.out.Servers = append(p.out.Servers, envoyfilter.Server{Path: p.path(at...), Host: host, Port: uint32(port), GRPC: grpc})
	return strings.TrimSuffix(name, parts[3]) + host
}

// Envoy logs a script's error and forwards the request. Scripts come to rely on that, so it stays, with one exception: a call to
// an Envoy cluster that does not exist would skip the guard for every request. The script keeps its line numbers.
const (
	luaBefore = "local function isthmus_script(...) "
	luaAfter  = `
end
isthmus_script()
local on_request = envoy_on_request
if on_request then
  function envoy_on_request(handle)
    local ok, failure = pcall(on_request, handle)
    if not ok then
      handle:logErr(tostring(failure))
      if tostring(failure):find("http call cluster invalid", 1, true) then
        handle:respond({[":status"] = "503"}, "isthmus: a Lua filter calls a cluster that does not exist\n")
      end
    end
  end
end
`
)

// lua notes that the object has a script, and the hosts that it names. source may be nil.
func (p *envoyPatch) lua(source *corev3.DataSource, at step) {
	p.out.Lua = cmp.Or(p.out.Lua, p.path(p.at...))
	code := cmp.Or(source.GetInlineString(), strings.ToValidUTF8(string(source.GetInlineBytes()), "?"))
	if !strings.Contains(code, "httpCall") {
		return
	}
	code = istioCluster.ReplaceAllStringFunc(code, func(name string) string { return p.cluster(name, false, at) })
	source.Specifier = &corev3.DataSource_InlineString{InlineString: luaBefore + code + luaAfter}
}

var routeSettingFields = []string{
	"request_headers_to_add", "request_headers_to_remove", "response_headers_to_add", "response_headers_to_remove", "typed_per_filter_config",
}

// routeSettings compiles the merge into a route configuration, a virtual host or a route.
func (p *envoyPatch) routeSettings(level envoyfilter.Level) {
	in := []interface {
		proto.Message
		GetRequestHeadersToAdd() []*corev3.HeaderValueOption
		GetRequestHeadersToRemove() []string
		GetResponseHeadersToAdd() []*corev3.HeaderValueOption
		GetResponseHeadersToRemove() []string
		GetTypedPerFilterConfig() map[string]*anypb.Any
	}{&routev3.RouteConfiguration{}, &routev3.VirtualHost{}, &routev3.Route{}}[level]
	if !p.decodeEnvoy(p.node, in, p.value) {
		return
	}
	p.only(in, p.value, append([]string{"rate_limits", "route.rate_limits"}, routeSettingFields...)...)
	out := &routev3.Route{
		RequestHeadersToAdd:     p.addedHeaders(in.GetRequestHeadersToAdd(), true, p.value.at("request_headers_to_add")),
		RequestHeadersToRemove:  p.removed(in.GetRequestHeadersToRemove(), true, p.value.at("request_headers_to_remove")),
		ResponseHeadersToAdd:    p.addedHeaders(in.GetResponseHeadersToAdd(), false, p.value.at("response_headers_to_add")),
		ResponseHeadersToRemove: p.removed(in.GetResponseHeadersToRemove(), false, p.value.at("response_headers_to_remove")),
		TypedPerFilterConfig:    map[string]*anypb.Any{},
	}
	var actions []*routev3.RateLimit
	switch in := in.(type) {
	case *routev3.VirtualHost:
		actions = in.RateLimits
	case *routev3.Route:
		actions = in.GetRoute().GetRateLimits()
	}
	route := envoyfilter.Route{Match: p.match, Patch: p.id(), Level: level, Disables: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(in.GetTypedPerFilterConfig())) {
		config, disabled := p.perRoute(in.GetTypedPerFilterConfig()[name], p.value.at("typed_per_filter_config", name), &actions, true)
		if !disabled && !turnsOff(config) {
			route.Enables = append(route.Enables, filterName(name))
		}
		if route.Disables[filterName(name)] = disabled; config != nil {
			out.TypedPerFilterConfig[envoyfilter.Prefix+filterName(name)] = config
		}
	}
	if len(actions) > 0 {
		p.outsideSubset(p.value, "rate_limits without the settings of a local_ratelimit filter in the same patch")
	}
	route.Fields = part(out)
	p.out.Routes = append(p.out.Routes, route)
}

// turnsOff reports whether a route's settings, which may be nil, disable their filter.
func turnsOff(config *anypb.Any) bool {
	switch m, _ := config.UnmarshalNew(); m := m.(type) { // it fails only for nil
	case interface{ GetDisabled() bool }:
		return m.GetDisabled()
	case *localv3.LocalRateLimit:
		return m.GetFilterEnabled().GetDefaultValue().GetNumerator() == 0 || m.GetFilterEnforced().GetDefaultValue().GetNumerator() == 0
	}
	return false
}

// perRoute compiles a route's settings for one filter, and unwraps a FilterConfig. A local rate limit takes the actions.
func (p *envoyPatch) perRoute(a *anypb.Any, at step, actions *[]*routev3.RateLimit, outermost bool) (_ *anypb.Any, disabled bool) {
	candidates := []proto.Message{&extauthzv3.ExtAuthzPerRoute{}, &jwtv3.PerRouteConfig{}, &localv3.LocalRateLimit{}, &luav3.LuaPerRoute{}}
	if outermost {
		candidates = append(candidates, &routev3.FilterConfig{})
	}
	config, at := p.unpackAs(a, at, candidates...)
	switch c := config.(type) {
	case nil:
		return nil, false
	case *routev3.FilterConfig:
		if c.Disabled || c.GetConfig().GetTypeUrl() == "" {
			return nil, c.Disabled
		}
		return p.perRoute(c.Config, at.at("config"), actions, false)
	case *localv3.LocalRateLimit:
		c.RateLimits, *actions = append(c.RateLimits, *actions...), nil
		p.filterConfig(c, at)
	default:
		p.filterConfig(c, at)
	}
	m := encodedMessage(config)
	return &anypb.Any{TypeUrl: m.TypeURL, Value: m.Value}, false
}

func (p *envoyPatch) addedHeaders(all []*corev3.HeaderValueOption, toRequest bool, at step) (out []*corev3.HeaderValueOption) {
	if len(all) > maxHeaderChanges {
		p.invalid(at, "%d headers exceed the limit of %d", len(all), maxHeaderChanges)
		return nil
	}
	for i, h := range all {
		here := at.at(i, "header")
		if name := h.GetHeader().GetKey(); !p.managed(name, toRequest, here) && p.settable(name, toRequest, here) {
			p.checkPart(h.Header, here)
			out = append(out, h)
		}
	}
	return out
}

func (m *maker) namespaceList(s *settings.Setting) []string {
	names := m.setting(s).List
	for _, name := range names {
		if !mesh.IsLabel(name) {
			m.invalid(step{"spec", s.Field}, "namespace %q is not a DNS-1123 label", name)("list each namespace by its name")
		}
	}
	return names
}
