package ecds

import (
	"bytes"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	httprbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/xdsname"
)

var (
	enabled = packed.New(&routev3.FilterConfig{Config: &anypb.Any{}})
	// denyAll is the chain of a slot that no route should enable.
	denyAll = &chainv3.FilterChain{Filters: []*corev3.TypedExtensionConfig{{
		Name: "isthmus.unused", TypedConfig: packed.New(&httprbacv3.RBAC{Rules: &rbacv3.RBAC{Action: rbacv3.RBAC_ALLOW}}),
	}}}
)

// addSlots adds a slot before each filter that runs a route's chain. It does not depend on the policies, whose changes would
// otherwise close connections. A slot has no default, so Envoy waits for it before it serves a route that may need it.
func addSlots(m *hcmv3.HttpConnectionManager) (changed bool) {
	for i, f := range slices.Backward(slices.Clone(m.HttpFilters)) {
		if m.GetRds() == nil || !f.GetTypedConfig().MessageIs(&chainv3.FilterChainConfig{}) {
			continue
		}
		source := &corev3.ExtensionConfigSource{ConfigSource: m.GetRds().ConfigSource, TypeUrls: []string{f.GetTypedConfig().TypeUrl}}
		m.HttpFilters, changed = slices.Insert(m.HttpFilters, i, &hcmv3.HttpFilter{
			Name: slotName(m.GetRds().RouteConfigName, f.Name), Disabled: true,
			ConfigType: &hcmv3.HttpFilter_ConfigDiscovery{ConfigDiscovery: source},
		}), true
	}
	return changed
}

// withSlots is addSlots for the managers that remain in a listener.
func withSlots(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l, changed := &listenerv3.Listener{}, false
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	add := func(m *hcmv3.HttpConnectionManager) { changed = addSlots(m) || changed }
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			packed.Edit(f.GetTypedConfig(), &hcmv3.HttpConnectionManager{}, add)
		}
	}
	if !changed {
		return r, nil
	}
	return xds.New(r.Name, l)
}

// extension returns the resource of a slot.
func extension(name string, chain []byte) *anypb.Any {
	config, inRoute := &chainv3.FilterChainConfig{DefaultFilterChain: denyAll}, &chainv3.FilterChainConfigPerRoute{}
	if chain != nil && proto.Unmarshal(chain, inRoute) == nil {
		config.DefaultFilterChain = inRoute.FilterChain
		for _, f := range inRoute.GetFilterChain().GetFilters() {
			packed.Edit(f.TypedConfig, &jwtv3.JwtAuthentication{}, fetchAtOnce)
		}
	}
	return packed.New(&corev3.TypedExtensionConfig{Name: name, TypedConfig: packed.New(config)})
}

// fetchAtOnce starts each background fetch of keys with its filter. It would otherwise wait for the start of the listener,
// which is over.
func fetchAtOnce(f *jwtv3.JwtAuthentication) {
	for _, provider := range f.Providers {
		if fetch := provider.GetRemoteJwks().GetAsyncFetch(); fetch != nil {
			fetch.FastListener = true
		}
	}
}

// rewriteRoutes replaces each chain that Envoy has in a slot.
func (s *Slots) rewriteRoutes(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	last := s.routes[r.Name]
	delete(s.routes, r.Name)
	config, chains, moved := &routev3.RouteConfiguration{}, map[string][]byte{}, false
	if err := r.Body.UnmarshalTo(config); err != nil {
		return r, err
	}
	for filter, settings := range maps.Clone(config.TypedPerFilterConfig) {
		if !settings.MessageIs(&chainv3.FilterChainConfigPerRoute{}) {
			continue
		}
		chains[filter] = settings.Value
		if s.holds(r.Name, filter, settings.Value) {
			useSlot(config, filter, slotName(r.Name, filter))
			moved = true
		}
	}
	if moved {
		var err error
		if r, err = xds.New(r.Name, config); err != nil {
			return r, err
		}
	}
	s.routes[r.Name] = &routes{version: r.Version, accepted: last != nil && last.accepted && last.version == r.Version, chains: chains}
	return r, nil
}

// commonLimit returns a chain with only the buckets of a chain's RateLimits, or nil if it has none. Envoy makes a slot's filters
// for each connection manager, so a client would otherwise get the limit once over TCP and once more over HTTP/3.
func commonLimit(chain *anypb.Any) *anypb.Any {
	config := &chainv3.FilterChainConfigPerRoute{}
	if chain.UnmarshalTo(config) != nil {
		return nil
	}
	for _, f := range config.GetFilterChain().GetFilters() {
		if f.Name == xdsname.LocalLimit {
			packed.Edit(f.TypedConfig, &localv3.LocalRateLimit{}, func(l *localv3.LocalRateLimit) {
				l.StatPrefix, l.EnableXRatelimitHeaders = "common_"+l.StatPrefix, 0 // the slot's filter reports
			})
			config.FilterChain.Filters = []*corev3.TypedExtensionConfig{f}
			return packed.New(config)
		}
	}
	return nil
}

// useSlot enables a slot instead of a filter, except for the routes that disable that filter.
func useSlot(config *routev3.RouteConfiguration, filter, slot string) {
	config.TypedPerFilterConfig[slot] = enabled
	if limit := commonLimit(config.TypedPerFilterConfig[filter]); limit != nil {
		config.TypedPerFilterConfig[filter] = limit
	} else {
		delete(config.TypedPerFilterConfig, filter)
	}
	exempt := func(routes []*routev3.Route) {
		for _, route := range routes {
			if settings := route.TypedPerFilterConfig[filter]; settings.MessageIs(&routev3.FilterConfig{}) {
				route.TypedPerFilterConfig[slot] = settings
			}
		}
	}
	exemptListed := func(list *anypb.Any) {
		if bytes.Contains(list.GetValue(), []byte(filter)) {
			packed.Edit(list, &routev3.RouteList{}, func(l *routev3.RouteList) { exempt(l.Routes) })
		}
	}
	for _, host := range config.VirtualHosts {
		exempt(host.Routes)
		exemptListed(host.GetMatcher().GetOnNoMatch().GetAction().GetTypedConfig())
		for _, branch := range host.GetMatcher().GetMatcherList().GetMatchers() {
			exemptListed(branch.GetOnMatch().GetAction().GetTypedConfig())
		}
	}
}
