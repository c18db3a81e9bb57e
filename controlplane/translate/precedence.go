package translate

import (
	"cmp"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Several VirtualServices may route one host at a gateway. They are ordered by age and merged as in Istio, with catch-all routes
// last. One exception keeps namespaces apart: a namespace that routes a named host through its own Gateway has a tier of its
// own, which includes its catch-all routes. Newer routes of other namespaces get only the requests that it leaves.

// binding is how a VirtualService came to a site.
type binding struct {
	// since is the age of the newer of the VirtualService and the Gateway, so that an old Gateway lends no age to a new route.
	since int64
	// namespace is the Gateway's. owned is set if the routes belong to that namespace's tier.
	namespace string
	owned     bool
	// grpcWeb is set if the server's protocol is GRPC-WEB.
	grpcWeb bool
	// specificity is that of an attached route's host name.
	specificity int
}

// shared reports whether a Gateway's namespace is one of the gateways' own, whose Gateways are for all tenants.
func shared(namespace string) bool { return mesh.InNamespace(mesh.SystemNamespace, namespace) }

// bindingOf describes routes that a Gateway binds to a host by one entry of a server's hosts. An entry that names a namespace
// admits that namespace to the Gateway's own tier.
func bindingOf(gateway *rule.Listen, scope rule.Pattern, routes *rule.Gated, host mesh.Host) binding {
	b := binding{since: routes.Since, namespace: gateway.Object.Namespace}
	if mesh.CompareAge(gateway.Since, b.since) > 0 {
		b.since = gateway.Since
	}
	b.owned = host != "*" && !shared(b.namespace) && (routes.Object.Namespace == b.namespace || scope.Namespace != "")
	return b
}

// stronger returns the binding that counts for routes that are bound twice.
func (b binding) stronger(o binding) binding {
	if o.owned && !b.owned || o.owned == b.owned && mesh.CompareAge(o.since, b.since) < 0 {
		return o
	}
	return b
}

// HostRoutes are the routes that one VirtualService has for one host of a way.
type HostRoutes struct {
	Host mesh.Host
	Bound
}

// ranked returns routes in order of precedence, with their tiers numbered.
func ranked(all []HostRoutes) []HostRoutes {
	out, all := attachedFirst(all)
	slices.SortStableFunc(all, func(a, b HostRoutes) int {
		return cmp.Or(mesh.CompareAge(a.since, b.since), mesh.CompareClaims("", a.Rules.Claim(), b.Rules.Claim()))
	})
	owned, waiting, placed := map[string][]HostRoutes{}, map[string][]HostRoutes{}, map[string]bool{}
	for _, r := range all {
		if r.owned {
			owned[r.namespace] = append(owned[r.namespace], r)
		}
	}
	tier := 0
	add := func(routes ...HostRoutes) {
		for _, r := range routes {
			r.tier = tier
			out = append(out, r)
		}
	}
	for _, r := range all {
		switch ahead := len(owned[r.namespace]) > 0 && !placed[r.namespace]; {
		case r.owned && ahead:
			tier++
			add(owned[r.namespace]...)
			tier++
			add(waiting[r.namespace]...)
			placed[r.namespace] = true
		case ahead: // a guest of a Gateway follows its owner, whatever its age
			waiting[r.namespace] = append(waiting[r.namespace], r)
		case !r.owned:
			add(r)
		}
	}
	return out
}

func (s *Site) hostRoutes() []HostRoutes {
	out := make([]HostRoutes, len(s.Routes))
	for i, b := range s.Routes {
		out[i] = HostRoutes{s.Host, b}
	}
	return out
}

// order puts the routes of each site in order of precedence.
func (w *Way) order() {
	for i := range w.Sites {
		if s := &w.Sites[i]; len(s.Routes) > 1 {
			for k, r := range ranked(s.hostRoutes()) {
				s.Routes[k] = r.Bound
			}
		}
	}
}

// Routes returns the routes of all sites in order of precedence. Connections need that order, because routes for different
// hosts can match the same connection.
func (w *Way) Routes() []HostRoutes {
	var all []HostRoutes
	for i := range w.Sites {
		all = append(all, w.Sites[i].hostRoutes()...)
	}
	return ranked(all)
}

// heldAgainst returns the routes by which another namespace has served a site since before a Gateway claimed it, or nil.
// Gateways in the gateways' own namespaces override tenants.
func (s *Site) heldAgainst(gateway mesh.ObjectName, since int64) *rule.Gated {
	if shared(gateway.Namespace) {
		return nil
	}
	var holder *Bound
	for i := range s.Routes {
		if b := &s.Routes[i]; holder == nil || mesh.CompareAge(b.since, holder.since) < 0 {
			holder = b
		}
	}
	if holder == nil || holder.namespace == gateway.Namespace || holder.Rules.Object.Namespace == gateway.Namespace ||
		mesh.CompareClaims("", mesh.Claim{Object: holder.Rules.Object, Since: holder.since}, mesh.Claim{Object: gateway, Since: since}) > 0 {
		return nil
	}
	return holder.Rules
}

// redirect is a server's request to answer a site's requests with a redirect to HTTPS.
type redirect struct {
	site   siteOf
	server *rule.Server
	since  int64
}

// settleRedirects grants the redirects that take no host from another namespace.
func (a *assembly) settleRedirects() {
	for _, r := range a.redirects {
		site := a.site(r.site.way, r.site.host)
		holder := site.heldAgainst(r.server.Object, r.since)
		if holder == nil {
			site.Redirect, site.redirectedBy = true, r.server.Origin
			continue
		}
		refused := Refused{At: r.server.Origin, Why: fmt.Sprintf("host %s on port %d is routed by %s, which is older", site.Host, r.server.Port, holder.Object), Host: site.Host}
		if !slices.Contains(a.refused, refused) {
			a.refused = append(a.refused, refused)
		}
	}
}

// routedByWildcard returns the routes by which another namespace serves a host through an older TLS server with a wildcard, or
// nil. A server for the exact name would take those connections.
func (a *assembly) routedByWildcard(p *port, gateway *rule.Listen, host mesh.Host) *rule.Gated {
	for _, way := range a.serving[host] {
		if p.wildcards[way] {
			if holder := a.site(way, host).heldAgainst(gateway.Object, gateway.Since); holder != nil {
				return holder
			}
		}
	}
	return nil
}

// Shadowed is a route at a gateway that gets no traffic, because one of another namespace takes precedence.
type Shadowed struct {
	At   rule.Origin
	By   mesh.ObjectName
	Host mesh.Host
}

// Shadowed returns the routes of the way that lose to another namespace's.
func (w *Way) Shadowed() []Shadowed {
	if w.Whole {
		return w.shadowedConnections()
	}
	var out []Shadowed
	for i := range w.Sites {
		s := &w.Sites[i]
		if len(s.Routes) < 2 {
			continue
		}
		routes := linkTiers(w, s, nil, func(mesh.Host) (*Host, rule.Effective) { return nil, rule.Effective{} })
		first, catchAll := map[string]int{}, len(routes) // indexes of routes: the first with each match, and the first that takes all
		for k, r := range routes {
			at, seen := first[string(r.Match.Route)]
			if !seen {
				at, first[string(r.Match.Route)] = k, k
			}
			if r.Match.Always {
				catchAll = min(catchAll, k)
			}
			if at = min(at, catchAll); routes[at].Rule.Object.Namespace != r.Rule.Object.Namespace {
				out = append(out, Shadowed{r.Rule.Origin, routes[at].Rule.Object, s.Host})
			}
		}
	}
	return out
}

func (w *Way) shadowedConnections() []Shadowed {
	var out []Shadowed
	first := map[mesh.Host]mesh.ObjectName{}
	for route := range w.connectionRoutes(nil) {
		for _, name := range route.asked {
			common, ok := rule.Meet(mesh.Host(name), route.host)
			if !ok {
				continue
			}
			if by, taken := first[common]; !taken {
				first[common] = route.rule.Object
			} else if by.Namespace != route.rule.Object.Namespace {
				out = append(out, Shadowed{route.rule.Origin, by, common})
			}
		}
	}
	return out
}
