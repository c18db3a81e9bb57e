package scenario

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// rules draws a rule, preceded by those that it needs.
func (g *generator) rules(s State) []Rule {
	f := pick(g, g.Flows...)
	v := g.Service(cmp.Or(s.Pod(f.To).Service, f.To))
	r := Rule{Namespace: v.Namespace, Service: v.Name, Cluster: when(g.chance(25), pick(g, s.Members()...))}
	switch n := g.between(1, 100); {
	case n <= 36 && f.From != Plaintext:
		return g.routeFor(s, f, false)
	case n <= 36:
		r.Kind, r.Mode, r.Port = PeerAuthentication, pick(g, "PERMISSIVE", "PERMISSIVE", "STRICT", "DISABLE"), when(g.chance(40), f.Port)
		r.Service = when(r.Port != 0 || g.chance(50), r.Service)
	case n <= 44:
		r.Kind, r.Namespace, r.Service = MeshSettings, System, ""
		r.Mesh = Mesh{
			Boundary: g.boundary(), Threshold: pick(g, 0, 0, 100),
			SpreadZones: g.chance(30), Global: g.chance(30), Lean: g.chance(40), LoadAll: g.chance(30),
		}
	case n <= 65:
		r.Kind, r.By, r.Destination = DestinationRule, g.name(s, f), g.destination()
		r.Namespace = pick(g, v.Namespace, v.Namespace, v.Namespace, g.someCaller().Namespace)
	case n <= 77:
		r.Kind, r.Access, r.Service = AuthorizationPolicy, g.access(f), when(g.chance(75), r.Service)
	case n <= 80:
		r.Kind = RequestAuthentication
	case n <= 83:
		r.Kind, r.Tight = RateLimit, g.chance(50)
	case n <= 86:
		r.Kind, r.Mode = PeerAuthentication, pick(g, "PERMISSIVE", "STRICT")
	case n <= 89:
		r.Kind, r.Service, r.Namespace, r.Tight = SidecarScope, "", g.someCaller().Namespace, g.chance(60)
	case n <= 91:
		r.Kind = Telemetry
	case n <= 95:
		r.Kind = GlobalService
	default:
		r.Kind, r.Cluster, r.Withdrawn = ServiceExport, pick(g, v.Clusters...), g.chance(50)
		to := Filter(g.ClusterNames(), func(c string) bool { return c == r.Cluster || g.chance(40) })
		r.To = when(!r.Withdrawn, to)
	}
	return []Rule{r}
}

// name draws the host name for a rule that applies to a flow.
// The manual does not say which wins if a service has rules for both names, so that is rare.
func (g *generator) name(s State, f Flow) Name {
	old := find(s.Rules, func(r Rule) bool { return r.Service == f.To && r.Exported() && r.Kind != ServiceExport })
	if old.Kind != "" && g.chance(90) {
		return old.By
	}
	return when(f.By == Local || g.chance(25), Local)
}

func (g *generator) boundary() []string {
	place := func() string {
		c := pick(g, g.ClusterNames()...)
		return pick(g, "cluster/"+c, "region/"+Region(c))
	}
	return when(g.chance(20), slices.Compact([]string{place(), place()}))
}

func (g *generator) destination() Destination {
	d := Destination{
		Balancer: pick(g, "", "", "", "", "ROUND_ROBIN", "LEAST_REQUEST", "RANDOM", HashHeader, HashHeader, HashQuery),
		Outliers: g.chance(40), Boundary: g.boundary(),
		Pool: pick(g, nil, nil, nil,
			obj{"tcp": obj{"connectTimeout": "6s"}},
			obj{"tcp": obj{"maxConnections": 200, "tcpKeepalive": obj{"time": "5s"}}},
			obj{"http": obj{"maxRequestsPerConnection": 10, "http2MaxRequests": 500}},
			obj{"http": obj{"idleTimeout": "30s", "maxConcurrentStreams": 10}},
		),
	}
	if d.Balancer == HashHeader || d.Balancer == HashQuery {
		return d
	}
	switch n := g.between(1, 100); {
	case n <= 30:
		d.Locality = pick(g, LocalityOff, Distribute, pick(g, g.ClusterNames()...))
	case n <= 60:
		d.Threshold = pick(g, 50, 100, 100)
	case n <= 70 && d.Balancer == "":
		d.SpillOnLoad = true
	}
	return d
}

func (g *generator) access(f Flow) Access {
	a := Access{Action: pick(g, "ALLOW", "ALLOW", "ALLOW", "DENY", "DENY", "DENY", "DENY", "AUDIT", "CUSTOM")}
	a.Port, a.Match = when(g.chance(50), f.Port), pick(g, Always, Always, Always, ByPath, ByHeader, ByMethod)
	if a.Action == "CUSTOM" { // it takes no identities
		a.Port = f.Port
		return a
	}
	a.DryRun, a.Token = a.Action != "AUDIT" && g.chance(10), g.chance(12)
	caller := g.someCaller()
	switch n := g.between(1, 100); {
	case n <= 55:
		domain := pick(g, "cluster.local", Federation, Federation, pick(g, g.ClusterNames()...)+"."+Federation)
		a.Principal, a.Not = domain+"/ns/"+caller.Namespace+"/sa/"+caller.Name, g.chance(25)
	case n <= 80:
		a.Namespace, a.Not = caller.Namespace, g.chance(25)
	}
	return a
}

// routeFor draws a route for a flow's port, preceded by a DestinationRule if it uses subsets.
// An open route passes requests on to the service.
func (g *generator) routeFor(s State, f Flow, open bool) []Rule {
	v := g.Service(f.To)
	r := Rule{Kind: VirtualService, Namespace: v.Namespace, Service: v.Name, By: g.name(s, f), Route: Route{Port: f.Port}}
	if g.chance(40) && f.Port != loadgen.TCPPort {
		switch {
		case f.Port == loadgen.TLSPort:
			r.Kind = cmp.Or(when(f.From == Ingress, TLSRoute), VirtualService)
		case f.Port == loadgen.GRPCPort:
			r.Kind = GRPCRoute
		default:
			r.Kind = HTTPRoute
		}
	}
	r.Namespace = cmp.Or(when(g.chance(20), pick(g, Shop, Bank)), r.Namespace)
	r.Cluster = when(g.chance(25), pick(g, cmp.Or(s.Pod(f.From).Cluster, East), pick(g, v.Clusters...)))
	if f.From == Ingress {
		r.Cluster, r.Route.Ingress, r.By = East, true, when(slices.Contains(v.Clusters, East), r.By)
		r.Route.NoGrant = r.Kind != VirtualService && r.Namespace != v.Namespace && !open && g.chance(40)
		// One object has the host, so that a new route is an edit.
		if old := find(s.Rules, func(o Rule) bool { return o.Name() == r.Name() }); old.Kind != "" {
			r.Kind, r.Namespace = old.Kind, old.Namespace
			r.Route.NoGrant = r.Route.NoGrant && r.Kind != VirtualService && r.Namespace != v.Namespace
		}
	}
	r.Route.Backends = g.backends(s, r)
	r.Route.Pinned = r.Kind == VirtualService && len(r.Route.Backends) > 1 && g.chance(15)
	if f.Port == loadgen.HTTPPort || f.Port == loadgen.GRPCPort {
		g.httpFields(&r, open)
	}
	subsets := Rule{Kind: DestinationRule, Namespace: v.Namespace, Service: v.Name, By: r.By}
	if _, defined := s.Stored(East, subsets); r.Route.Backends[0].Subset != "" && !defined {
		return []Rule{subsets, r}
	}
	return []Rule{r}
}

func (g *generator) backends(s State, r Rule) []Backend {
	v := g.Service(r.Service)
	subset := func(name string) Backend { return Backend{Service: v.Name, Subset: name, Weight: 100} }
	istio := r.Kind == VirtualService
	has := func(version string) bool {
		return slices.ContainsFunc(s.Pods, func(p Pod) bool { return p.Service == v.Name && p.Version == version })
	}
	switch n := g.between(1, 100); {
	case n <= 20 && g.sibling(v) != "":
		return g.split(Backend{Service: v.Name}, Backend{Service: g.sibling(v)})
	case n > 20 && n <= 32 && istio && has("v1") && has("v2"):
		return g.split(subset("v1"), subset("v2"))
	case n > 32 && n <= 54 && istio && len(v.Clusters) > 1 && r.By == Clusterset:
		i := g.between(0, len(v.Clusters)-1)
		return g.split(subset(v.Clusters[i]), subset(v.Clusters[(i+1)%len(v.Clusters)]))
	case n > 54 && n <= 60 && istio:
		return []Backend{subset(pick(g, "v1", pick(g, v.Clusters...)))}
	}
	return []Backend{subset("")}
}

func (g *generator) split(a, b Backend) []Backend {
	a.Weight = pick(g, 90, 50, 50, 100, 0)
	b.Weight = 100 - a.Weight
	return []Backend{a, b}
}

// sibling returns another service of the same namespace, if there is one.
func (g *generator) sibling(v Service) string {
	return find(g.Services, func(o Service) bool { return o.Namespace == v.Namespace && o.Name != v.Name }).Name
}

func (g *generator) httpFields(r *Rule, open bool) {
	route, istio := &r.Route, r.Kind == VirtualService
	route.Match = pick(g, Always, Always, Always, ByHeader)
	if r.Kind != GRPCRoute {
		route.Match = pick(g, route.Match, route.Match, route.Match, ByPath, ByMethod)
		if !open && g.chance(10) {
			route.Reply = cmp.Or(when(istio, pick(g, Redirect, Direct, Abort)), Redirect)
			return
		}
		route.TimeoutMs, route.CORS = when(g.chance(35), 3000), g.chance(10)
		route.Rewrite = route.Match == ByPath && g.chance(50)
	}
	route.Tag = g.chance(25)
	if len(route.Backends) == 1 && g.chance(20) {
		route.Mirror = g.sibling(g.Service(r.Service))
	}
	if !istio {
		return
	}
	route.DelayMs = when(g.chance(10), 100)
	if g.chance(55) {
		route.Retries = pick(g, &Retries{}, &Retries{Attempts: 1}, &Retries{Attempts: 3},
			&Retries{Attempts: 3, On: "connect-failure,refused-stream,unavailable,cancelled"},
			&Retries{Attempts: 3, On: "gateway-error,connect-failure"}, &Retries{Attempts: 5, On: "5xx"}, &Retries{Attempts: 5, On: "5xx"})
	}
}
