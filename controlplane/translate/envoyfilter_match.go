package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// istioHosts returns, for the host of each site, the host that names its virtual host in Istio. Istio merges the hosts that
// have the same VirtualServices, under the longest name. Wildcards come last.
func (w *Way) istioHosts() map[string]mesh.Host {
	wild := func(s Site) int { return strings.Count(string(s.Host), "*") }
	names, byRoutes := map[string]mesh.Host{}, map[string]mesh.Host{}
	for _, s := range slices.SortedFunc(slices.Values(w.Sites), func(a, b Site) int {
		return cmp.Or(wild(a)-wild(b), len(b.Host)-len(a.Host), cmp.Compare(a.Host, b.Host))
	}) {
		if s.origin != "" || len(s.Routes) == 0 || slices.ContainsFunc(s.Routes, func(b Bound) bool { return b.Rules.Attached }) {
			continue
		}
		key := fmt.Append(nil, s.Redirect)
		for _, b := range s.Routes {
			key = fmt.Append(key, b.Rules.Object, b.By)
		}
		name := cmp.Or(byRoutes[string(key)], s.Host)
		byRoutes[string(key)], names[string(s.Host)] = name, name
	}
	return names
}

// patchSites gives each site its route settings.
func (w *Way) patchSites() {
	var names map[string]mesh.Host
	if !w.lax && slices.ContainsFunc(w.extensions.Routes, func(r envoyfilter.Route) bool { return r.Host != "" }) {
		names = w.istioHosts()
	}
	for i := range w.Sites {
		w.Sites[i].patches = w.patchesOf(&w.Sites[i], names)
	}
}

// patchesOf returns the route settings of a site. Those of a host that Istio merges with it count too, unless the site has its
// own for the same purpose. names are the [Way.istioHosts].
func (w *Way) patchesOf(s *Site, names map[string]mesh.Host) (out []envoyfilter.Route) {
	own := func(r envoyfilter.Route) bool {
		return r.Level == envoyfilter.OfConfiguration || r.OnHost(string(s.Host)) || !w.lax && r.OnHost(string(s.origin))
	}
	name := names[string(cmp.Or(s.origin, s.Host))]
	for _, r := range w.extensions.Routes {
		if own(r) {
			out = append(out, r)
			continue
		}
		if name == "" || r.Host != string(name) && (!r.AnyDomain || names[r.Host] != name) {
			continue
		}
		fields, enabled := decoded(r.Fields, &routev3.Route{}), map[string]bool{}
		for _, filter := range r.Enables { // what disables a filter stays with the host that it names
			enabled[filter] = false
		}
		for _, o := range w.extensions.Routes {
			if o.Host != "" && own(o) && o.Level == r.Level && o.Route == r.Route {
				fields.RequestHeadersToAdd, fields.ResponseHeadersToAdd = nil, nil
				maps.DeleteFunc(enabled, func(filter string, _ bool) bool { return slices.Contains(o.Enables, filter) })
			}
		}
		maps.DeleteFunc(fields.TypedPerFilterConfig, func(filter string, _ *anypb.Any) bool {
			_, kept := enabled[strings.TrimPrefix(filter, envoyfilter.Prefix)]
			return !kept
		})
		if r.Fields, r.Disables = rule.Encode(fields), enabled; len(r.Fields)+len(enabled) > 0 {
			out = append(out, r)
		}
	}
	return out
}

// onRoute returns a test for the patches of a site that apply to a route. The zero route stands for requests that match none.
func (w *Way) onRoute(route Linked) func(envoyfilter.Route) bool {
	var ours, istios, action string
	if r := route.Rule; r != nil {
		ours, istios, action = r.Name, cmp.Or(route.Match.Name, r.Name), "ROUTE"
		if decoded(r.Reply, &routev3.Route{}).GetRedirect() != nil {
			action = "REDIRECT"
		} else if r.Reply != nil {
			action = "DIRECT_RESPONSE"
		}
	}
	return func(r envoyfilter.Route) bool {
		// Unlike in Istio, the name of a route also covers its named matches, unless the patch disables a filter.
		covers := w.lax || len(r.Enables) == len(r.Disables)
		return r.Level != envoyfilter.OfRoute || covers && r.OnRoute(ours, action) || !w.lax && r.OnRoute(istios, action)
	}
}

// findUnlisted notes the way's names that no virtual host covers, because Envoy runs no inserted filter without a route.
func (w *Way) findUnlisted() {
	if w.unlisted = nil; len(w.extensions.Filters()) == 0 {
		return
	}
	listed := map[mesh.Host]bool{}
	for _, host := range slices.Concat(w.misdirected, w.unrouted) {
		listed[mesh.Host(host)] = true
	}
	for i := range w.Sites {
		listed[w.Sites[i].Host] = true
	}
	for _, name := range w.serverNames() {
		if _, covered := mostSpecific(listed, name); !covered {
			w.unlisted = append(w.unlisted, string(name))
		}
	}
}

// unlistedHosts returns the virtual host for what findUnlisted noted, as a fragment of a route configuration.
func (w *Way) unlistedHosts() rule.Fragment {
	if len(w.unlisted) == 0 {
		return nil
	}
	fields, last := w.extendSite(&Site{patches: w.patchesOf(&Site{}, nil)}, nil)
	host := decoded(fields, &routev3.VirtualHost{})
	host.Name, host.Domains, host.Routes = "unlisted", w.unlisted, []*routev3.Route{decoded(slices.Concat(unrouted, last), &routev3.Route{})}
	return rule.Encode(&routev3.RouteConfiguration{VirtualHosts: []*routev3.VirtualHost{host}})
}

// CountPatches adds to counts how often each patch takes effect, after [Extend], at a gateway with the labels.
func (w *Way) CountPatches(labels map[string]string, counts map[envoyfilter.Patch]int) {
	if w.Whole {
		return
	}
	inserted := map[string]bool{}
	for _, f := range w.extensions.Filters() {
		counts[f.Patch]++
		inserted[f.Name] = true
	}
	for i := range w.Sites {
		s := &w.Sites[i]
		if len(s.patches) == 0 {
			continue
		}
		for _, route := range LinkSite(w, s, labels, func(mesh.Host) (*Host, rule.Effective) { return nil, rule.Effective{} }) {
			applies := w.onRoute(route)
			for _, r := range s.patches {
				if applies(r) && !slices.ContainsFunc(r.Enables, func(name string) bool { return !inserted[name] }) {
					counts[r.Patch]++
				}
			}
		}
	}
}
