package translate

import (
	"bytes"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
)

// Routes is the route configuration of an HTTP port. The listener is found by the virtual address, so that any Host
// header is right.
func Routes(h *Host, p mesh.Port, rules rule.Effective, find Lookup) xds.Resource {
	p = p.ForRequests()
	name := RouteName(h.Name, p.Number)
	return link(name, (*routev3.RouteConfiguration)(nil), func(l *linker) {
		l.text(routes.name, name)
		all := Link(h, p, rules, find)
		writeVirtualHost(l, name, h.domains(), p, all)
		for alias, of := range h.aliasesAt(p, rules.Caller) {
			if own := linkRules(alias, p, of, find); len(own) > 0 {
				writeVirtualHost(l, RouteName(alias.Service.LocalHost(), p.Number), alias.aliasDomains(p, rules.Caller), p, own)
				all = append(all, own...)
			}
		}
		l.fragment(routesOfAll)
		if slices.ContainsFunc(all, func(r Linked) bool { return r.Rule.Reply != nil }) {
			l.fragment(replies)
		}
	})
}

func writeVirtualHost(l *linker, name string, domains rule.Fragment, p mesh.Port, all []Linked) {
	at := l.open(routes.virtualHosts)
	l.text(virtualHost.name, name)
	l.fragment(domains)
	l.fragment(buffersBodies)
	introduce(l, all, introductionAt(p))
	writeBudgetScript(l, all)
	var tunnels []Linked
	if p.Protocol == mesh.HTTP {
		tunnels = connect(all)
	}
	writeRoutes(l, p.Number, all, tunnels, nil)
	l.close(at)
}

// Numbers of the fields that are filled in when a route is linked.
var (
	routes = struct{ name, virtualHosts fieldNumber }{
		number(&routev3.RouteConfiguration{}, "name"), number(&routev3.RouteConfiguration{}, "virtual_hosts"),
	}
	virtualHost = struct{ name, routes fieldNumber }{number(&routev3.VirtualHost{}, "name"), number(&routev3.VirtualHost{}, "routes")}
	route       = struct{ name, match, action, answer, redirect, filters, stat fieldNumber }{
		number(&routev3.Route{}, "name"), number(&routev3.Route{}, "match"), number(&routev3.Route{}, "route"), number(&routev3.Route{}, "direct_response"),
		number(&routev3.Route{}, "redirect"), number(&routev3.Route{}, "typed_per_filter_config"), number(&routev3.Route{}, "stat_prefix"),
	}
	redirectPort = number(&routev3.RedirectAction{}, "port_redirect")
	action       = struct{ cluster, weighted, mirror fieldNumber }{
		number(&routev3.RouteAction{}, "cluster"), number(&routev3.RouteAction{}, "weighted_clusters"), number(&routev3.RouteAction{}, "request_mirror_policies"),
	}
	weighted = number(&routev3.WeightedCluster{}, "clusters")
	share    = struct{ name, weight, filters fieldNumber }{
		number(&routev3.WeightedCluster_ClusterWeight{}, "name"), number(&routev3.WeightedCluster_ClusterWeight{}, "weight"),
		number(&routev3.WeightedCluster_ClusterWeight{}, "typed_per_filter_config"),
	}
	anyFields     = struct{ url, value fieldNumber }{number(&anypb.Any{}, "type_url"), number(&anypb.Any{}, "value")}
	filterContext = number(&luav3.LuaPerRoute{}, "filter_context")
)

// What all routes of sidecars have in common.
var (
	everyDomain = rule.Encode(&routev3.VirtualHost{Domains: []string{"*"}, IncludeRequestAttemptCount: true})
	routesOfAll = rule.Encode(&routev3.RouteConfiguration{
		ResponseHeadersToRemove: []string{resilience.UnreachedHeader, resilience.CutHeader, deniedHeader}, ValidateClusters: no(),
	})
	// buffersBodies exceeds the listener's limit.
	buffersBodies = rule.Encode(&routev3.VirtualHost{RequestBodyBufferLimit: wrapperspb.UInt64(tuning.BodyBuffer)})
	// replies is what those have besides that answer by themselves: Envoy's own bound of a body is 4 kB.
	replies = rule.Encode(&routev3.RouteConfiguration{MaxDirectResponseBodySizeBytes: u32(rule.MaxBody)})
	// answersRetried is what routes have in common that set retries.
	answersRetried = rule.Encode(&routev3.Route{
		ResponseHeadersToRemove: []string{resilience.RefusedHeader}, TypedPerFilterConfig: map[string]*anypb.Any{sentFilter: filterEnabled},
	})
	// noPrefix undoes a path that a rule has in place of a prefix: the last of a field counts.
	noPrefix = rule.Fragment(protowire.AppendString(protowire.AppendTag(nil, number(&routev3.RouteAction{}, "prefix_rewrite"), protowire.BytesType), ""))
	anyPath  = rule.Encode(rule.AnyPath())
	// byDefault is what governs a host without rules.
	byDefault = func() *rule.HTTP {
		safe, other := resilience.Policies(nil)
		return &rule.HTTP{
			Name: traffic.NoRule, Matches: []rule.Match{{Route: anyPath, Always: true}},
			Idempotent: rule.Encode(rule.Action(0, safe)), Other: rule.Encode(rule.Action(0, other)),
		}
	}()
)

// Linked is one route, in the order of the virtual host: for all methods, see writeRoutes.
type Linked struct {
	// Rule and Match are what it is made of; Rule has no object where no rule governs.
	Rule  *rule.HTTP
	Match *rule.Match
	// Targets are the Envoy clusters; Problem says why there are none.
	Targets []Resolved
	Problem string
	// Mirrors get copies; one that there is not gets none.
	Mirrors []Resolved
	// Skipped says why Rule and Targets lack parts of another cluster's route; empty if they do not.
	Skipped string
	// introduces has its requests say who calls, where not all of the virtual host do.
	introduces rule.Fragment
	// pathless says that its requests have no path.
	pathless bool
}

// Link makes the routes of a port, one for each match of each rule. A rule none of whose matches is for the port and the caller does not
// govern them: requests go to the host.
func Link(h *Host, p mesh.Port, rules rule.Effective, find Lookup) []Linked {
	p = p.ForRequests()
	if out := linkRules(h, p, rules, find); len(out) > 0 {
		return withAgreedChanges(h, p, rules, out)
	}
	return linkRule(byDefault, p, rules.Caller, itself(h, p, rules), nil)
}

// linkRules makes the routes that rules ask for.
func linkRules(h *Host, p mesh.Port, rules rule.Effective, find Lookup) []Linked {
	t := rules.Traffic
	if t == nil {
		t = &rule.Traffic{}
	}
	var out []Linked
	for i := range t.HTTP {
		r := &t.HTTP[i]
		first := len(out)
		out = linkRule(r, p, rules.Caller, ResolveAll(h, p, r.Targets, rules, find), out)
		if len(r.Mirrors) == 0 {
			continue
		}
		mirrors := make([]Resolved, len(r.Mirrors))
		for k := range r.Mirrors {
			mirrors[k] = Resolve(h, p, &r.Mirrors[k].Target, rules, find)
			mirrors[k].useVariant(h, p, nil, rules, find)
		}
		for k := range out[first:] {
			out[first+k].Mirrors = mirrors
		}
	}
	return out
}

func linkRule(r *rule.HTTP, p mesh.Port, caller rule.Caller, to []Resolved, out []Linked) []Linked {
	problem := ""
	switch {
	case r.Reply != nil:
	case len(to) == 0:
		problem = "the route has no destination"
	case !slices.ContainsFunc(to, func(t Resolved) bool { return t.Problem == "" }):
		problem = to[0].Problem // else Envoy would answer, and not say why
	}
	for i := range r.Matches {
		m := &r.Matches[i]
		if !m.ForPort(p) || !m.From.Has(caller) {
			continue
		}
		out = append(out, Linked{Rule: r, Match: m, Targets: to, Problem: problem})
	}
	return out
}

// write appends the route to a list of routes: for one kind of requests to a port.
func (r *Linked) write(l *linker, list fieldNumber, port uint32, kind requestKind) {
	at := l.open(list)
	defer func() { l.close(at) }()
	if kind == handshakeRequest && !(r.leadsToTwin() && r.hasOneTarget()) {
		l.fragment(runsLoader)
	}
	if r.Problem != "" {
		l.text(route.name, r.Rule.Name+traffic.Unavailable+r.Problem+")")
		l.message(route.match, r.Match.Route)
		l.message(route.answer, unavailable(r.Rule, r.Problem))
		return
	}
	l.text(route.name, r.Rule.Name)
	l.text(route.stat, r.Match.Stat)
	l.fragment(r.Rule.Route)
	for i := range r.Rule.Filters {
		l.fragment(r.Rule.Filters[i].Route)
	}
	if r.Rule.Reply != nil {
		l.message(route.match, r.Match.Route)
		r.writeReply(l, port)
		return
	}
	does, repeat := r.Rule.Other, kind != otherRequest
	if repeat && r.Rule.Idempotent != nil {
		does = r.Rule.Idempotent
	}
	l.message(route.match, r.Match.Route)
	inside := l.open(route.action)
	l.fragment(does)
	r.writeRetries(l, repeat)
	budget := r.budgetContext(repeat)
	if r.pathless {
		l.fragment(noPrefix)
		l.fragment(connectEnabled)
	}
	single, twin := r.hasOneTarget(), false
	if single {
		var name string
		name, twin = clusterFor(kind, r.Targets[0].Cluster)
		l.text(action.cluster, name)
	} else {
		r.writeShares(l, kind, budget)
	}
	r.writeHashes(l)
	for i := range r.Mirrors {
		if r.Mirrors[i].Problem == "" {
			copies := l.open(action.mirror)
			l.fragment(mirrorTo(r.Mirrors[i].Cluster))
			l.fragment(r.Rule.Mirrors[i].Part)
			l.close(copies)
		}
	}
	l.close(inside)
	if single {
		writeBudget(l, route.filters, budget, &r.Targets[0])
	}
	if twin {
		l.fragment(routeLoadsTwin)
	}
	if budget != nil {
		l.fragment(answersRetried)
	}
	r.writeOriginalPath(l)
	l.fragment(r.introduces)
}

// hasOneTarget reports whether the route needs no weighted clusters.
func (r *Linked) hasOneTarget() bool {
	return len(r.Targets) == 1 && (r.Targets[0].Target == nil || r.Targets[0].Target.Share == nil)
}

// writeShares appends the weighted clusters of the route's action.
func (r *Linked) writeShares(l *linker, kind requestKind, budget rule.Fragment) {
	among := l.open(action.weighted)
	for i := range r.Targets {
		one := l.open(weighted)
		name, twin := clusterFor(kind, r.Targets[i].clusterOfShare())
		l.text(share.name, name)
		l.count(share.weight, r.Targets[i].Weight)
		l.fragment(r.Targets[i].Target.Share)
		writeBudget(l, share.filters, budget, &r.Targets[i])
		if twin {
			l.fragment(shareLoadsTwin)
		}
		l.close(one)
	}
	l.close(among)
}

// writeHashes appends by what one user's requests are told from another's, for the targets that keep each to one endpoint.
func (r *Linked) writeHashes(l *linker) {
	for i := range r.Targets {
		by := r.Targets[i].Said.Balance
		if by == nil || slices.ContainsFunc(r.Targets[:i], func(t Resolved) bool { return t.Said.Balance != nil && bytes.Equal(t.Said.Balance.Route, by.Route) }) {
			continue
		}
		l.fragment(by.Route)
	}
}

// writeReply appends what the sidecar answers by itself. Fields of one message that is there twice are merged, so the port comes to the
// rest of the redirect.
func (r *Linked) writeReply(l *linker, port uint32) {
	l.fragment(r.Rule.Reply)
	if standard := r.Rule.ReplyPort; standard != 0 && standard != port {
		at := l.open(route.redirect)
		l.number(redirectPort, port)
		l.close(at)
	}
}

// writeBudget appends what the budget for retries of answers has to know of a target, if the route has a budget.
func writeBudget(l *linker, filters fieldNumber, budget rule.Fragment, to *Resolved) {
	if budget == nil {
		return
	}
	entry := l.open(filters)
	l.text(mapKey, resilience.BudgetName)
	value := l.open(mapValue)
	l.text(anyFields.url, luaPerRoute)
	inside := l.open(anyFields.value)
	context := l.open(filterContext)
	l.fragment(budget)
	l.textEntry(structFields, "cluster", to.Cluster)
	l.close(context)
	l.close(inside)
	l.close(value)
	l.close(entry)
}

// luaPerRoute is the type of what a route says to the filter of the budget.
var luaPerRoute = "type.googleapis.com/" + string(proto.MessageName(&luav3.LuaPerRoute{}))

// unavailable answers with an error and says why in the body; the route's name says it too.
func unavailable(r *rule.HTTP, why string) rule.Fragment {
	return rule.Encode(&routev3.DirectResponseAction{
		Status: r.ErrorStatus(),
		Body: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{
			InlineString: fmt.Sprintf("isthmus: route %s: %s\n", r.Name, why),
		}},
	})
}
