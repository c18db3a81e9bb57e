package rule

import (
	"cmp"
	"fmt"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/mesh"
)

// Route is an object that attaches its rules to parents, as the Gateway API's routes do. Unlike VirtualServices, the routes of
// one parent are merged, and their matches are ordered by [Rank].
type Route struct {
	// Traffic has the rules, each with one match, and the host names for Gateways.
	Traffic
	Parents []Parent
	// InMesh has the rules for each service among the parents, as sidecars apply them.
	InMesh []*Traffic
	// Unresolved is set if a filter names something that this release lacks. The requests of its rule get an error.
	Unresolved Problem
	// Invalid is set for a stored object with errors. It has parents, but no rules.
	Invalid bool
}

// Parent is what a route attaches to. Gateway and Host are both empty if it is of another kind.
type Parent struct {
	Origin
	// Written is the reference as the route has it, which the route's status repeats. An omitted namespace is empty.
	Written Reference
	// Gateway is a Gateway or a ListenerSet.
	Gateway mesh.ObjectName
	Host    mesh.Host
	// Section names a listener or a Service port, and Port is its number. Both are optional.
	Section string
	Port    uint32
}

// Revision returns the [Object.Revision] for a generation of a Kubernetes object.
func Revision(uid string, generation int64) string { return fmt.Sprint(uid, "/", generation) }

// Reference names a Kubernetes object.
type Reference struct{ Group, Kind, Namespace, Name string }

// Problem is why a part of an object has no effect. Reason is that of a status condition, and empty if there is no problem.
type Problem struct {
	Origin
	Reason, Message string
}

// Rank orders the matches of merged routes. It is compared element by element, and the greater one is tried first.
type Rank [6]int

// ByRank is the order of merged rules. Sort stably, so that ties go to the older route and the earlier rule.
func ByRank(a, b *HTTP) int { return slices.Compare(b.Rank[:], a.Rank[:]) }

// ForPort reports whether the match applies to a Service port.
func (m *Match) ForPort(p mesh.Port) bool {
	return (m.Port == 0 || m.Port == p.Number) && (m.PortName == "" || m.PortName == p.Name)
}

// Merge combines attached routes, which are given oldest first. The result has the origin of the oldest.
func Merge(parts []*Traffic) *Traffic {
	out := *parts[0]
	out.Parts, out.HTTP, out.Source = parts, nil, nil
	for _, t := range parts {
		out.HTTP = append(out.HTTP, t.HTTP...)
	}
	slices.SortStableFunc(out.HTTP, func(a, b HTTP) int { return ByRank(&a, &b) })
	return &out
}

// Includes reports whether t is part, or was merged from it. t may be nil.
func (t *Traffic) Includes(part *Traffic) bool {
	return t != nil && (t == part || slices.Contains(t.Parts, part))
}

// MergeAttached merges the attached routes of each host name and namespace. Call it once, when the set is complete.
func (s *Set) MergeAttached() {
	type group struct {
		under     mesh.Host
		namespace string
	}
	var order []group
	parts := map[group][]*Traffic{}
	for _, w := range s.Traffic {
		if g := (group{w.Under, w.Rule.Object.Namespace}); w.Rule.Attached {
			if parts[g] == nil {
				order = append(order, g)
			}
			parts[g] = append(parts[g], w.Rule)
		}
	}
	for _, g := range order {
		t := Merge(parts[g])
		if service, _, _ := mesh.ParseHost(g.under); service.Namespace != g.namespace {
			t.fallBackTo(parts[group{g.under, service.Namespace}])
		}
		s.merged = append(s.merged, Written[Traffic]{Under: g.under, Rule: t})
	}
}

var notFound = Encode(&routev3.Route{Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: 404}}})

// fallBackTo leaves the ports that a client namespace's routes do not attach to with the routes of the service's namespace.
func (t *Traffic) fallBackTo(producer []*Traffic) {
	end := HTTP{Origin: t.Origin, Name: "none", Reply: notFound}
	for i := range t.HTTP {
		for _, m := range t.HTTP[i].Matches {
			if m.Port == 0 && m.PortName == "" {
				return
			}
			if !slices.ContainsFunc(end.Matches, func(o Match) bool { return o.Port == m.Port && o.PortName == m.PortName }) {
				end.Matches = append(end.Matches, Match{Route: Encode(AnyPath()), Always: true, Port: m.Port, PortName: m.PortName})
			}
		}
	}
	if len(producer) > 0 {
		t.HTTP, t.Parts = slices.Concat(t.HTTP, []HTTP{end}, Merge(producer).HTTP), slices.Concat(t.Parts, producer)
	}
}

// attached returns the merged routes for the clients of a namespace. They take precedence over VirtualServices.
func (h *Host) attached(client string, names []mesh.Host) (Written[Traffic], bool) {
	var best strongest[Written[Traffic]]
	for _, w := range h.Rules.merged {
		f, covers := fitOf(w.Under, names)
		if level, applies := h.routeLevel(w.Rule, f, client); covers && applies {
			best.offer(w, precedence{f, level})
		}
	}
	if len(best.rules) == 0 {
		return Written[Traffic]{}, false
	}
	return best.rules[0], true
}

// InMeshFor returns the rules with which the object routes a host for sidecars, or nil. o may be nil.
func (o *Object) InMeshFor(host mesh.Host) *Traffic {
	for _, t := range o.InMesh() {
		if slices.Contains(t.Hosts, host) {
			return t
		}
	}
	return nil
}

// InMesh returns the object's routes for sidecars. o may be nil.
func (o *Object) InMesh() []*Traffic {
	switch {
	case o == nil:
		return nil
	case o.Route != nil:
		return o.Route.InMesh
	case o.Traffic != nil:
		return []*Traffic{o.Traffic}
	}
	return nil
}

// aged returns a copy of the route with another age.
func (r *Route) aged(since int64) *Route {
	out := *r
	out.Since, out.InMesh = since, nil
	for _, t := range r.InMesh {
		older := *t
		older.Since = since
		out.InMesh = append(out.InMesh, &older)
	}
	return &out
}

// ErrorStatus is the response to a request whose destination cannot be resolved.
func (r *HTTP) ErrorStatus() uint32 { return cmp.Or(r.Failure, 503) }
