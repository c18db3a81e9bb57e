package translate

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Several routes may serve one host at a gateway. Package owners groups them into tiers, and each API then orders its
// own routes within a tier: VirtualServices by age with catch-all routes last, as in Istio.

// binding is how a route came to a site.
type binding struct {
	claim owners.Binding
	// grpcWeb is set if the server's protocol is GRPC-WEB.
	grpcWeb bool
	// specificity is that of an attached route's host name, and 0 for a VirtualService.
	specificity int
}

// HostRoutes are the routes that one VirtualService has for one host of a way.
type HostRoutes struct {
	Host mesh.Host
	Bound
}

// ranked returns routes in order of precedence, with their tiers numbered.
func ranked(all []HostRoutes) []HostRoutes {
	out, tier := make([]HostRoutes, 0, len(all)), 0
	for _, routes := range owners.Tiers(all, func(r HostRoutes) owners.Binding { return r.claim }) {
		routes = byAPI(routes)
		for i, r := range routes {
			if i == 0 || r.specificity != routes[i-1].specificity {
				tier++
			}
			r.tier = tier
			out = append(out, r)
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

// claimHost records a route of a way among the owners of its port.
func (a *assembly) claimHost(w *Way, host mesh.Host, routes *rule.Gated, claim owners.Binding) {
	if !w.Passes {
		if a.mayUse(routes.Origin, host, w.Whole && w.Encrypted()) {
			w.owners.Route(w.Server, host, claim)
		}
		return
	}
	for i := range routes.TLS {
		for _, name := range routes.TLS[i].Names {
			if common, ok := rule.Meet(mesh.Host(name), host); ok && a.mayUse(routes.Origin, common, true) {
				w.owners.Route(w.Server, common, claim)
			}
		}
	}
}

// yieldNames moves the SNI names that belong to another server of the port from a route's names to its lost ones.
func (w *Way) yieldNames(r *connectionRoute, claim owners.Binding) {
	r.lost = nil
	if w.owners == nil || !w.Encrypted() {
		return
	}
	r.asked = slices.DeleteFunc(slices.Clone(r.asked), func(name string) bool {
		common, ok := rule.Meet(mesh.Host(name), r.host)
		if !ok {
			return false
		}
		if ns := claim.Route.Object.Namespace; w.rights.For(ns).DeniesAny(ns, string(common)) != "" {
			return true
		}
		holder, held := w.owners.Holder(w.Server, common, claim)
		if held {
			r.lost = append(r.lost, Shadowed{r.rule.Origin, holder, common})
		}
		return held
	})
}

// redirect is a server's request to answer a site's requests with a redirect to HTTPS.
type redirect struct {
	site   siteOf
	server *rule.Server
	since  int64
	// namespace is that of the object that names the host: the server, or a route behind it.
	namespace string
}

// settleRedirects grants the redirects that take no host from another namespace.
func (a *assembly) settleRedirects() {
	for _, r := range a.redirects {
		site := a.site(r.site.way, r.site.host)
		gateway := mesh.Claim{Object: r.server.Object, Since: r.since}
		why := r.site.way.owners.ClaimRedirect(gateway, r.site.way.Server, site.Host)
		if why == "" {
			site.Redirect, site.redirectedBy = true, r.server.Origin
			site.redirectedFor = append(site.redirectedFor, r.namespace)
			continue
		}
		refused := Refused{At: r.server.Origin, Why: why, Host: site.Host}
		if !slices.Contains(a.refused, refused) {
			a.refused = append(a.refused, refused)
		}
	}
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
		out = append(out, route.lost...)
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
