package stat

import (
	"cmp"
	"math"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Rule is one rule of an object that says where requests go.
type Rule struct {
	Object mesh.ObjectName // the zero value: it is not known any more whose rule it was
	// Name is what the rule is called, or its place, as "http[0]".
	Name string
}

func (r Rule) compare(o Rule) int {
	return cmp.Or(cmp.Compare(r.Object.Namespace, o.Object.Namespace), cmp.Compare(r.Object.Name, o.Object.Name), cmp.Compare(r.Object.Kind, o.Object.Kind), cmp.Compare(r.Name, o.Name))
}

// Ruled is by what callers tell the rules apart that took their requests.
type Ruled struct {
	Service   mesh.Host
	Namespace string // of the caller
	Route     string
}

// Route is what is known of the requests that one rule has sent to one cluster.
type Route struct {
	Rule
	Row
}

// Routes adds up the requests that a rule took, as callers of this cluster have seen them: nobody else knows. by says which rule it was. There
// is also a row for each of known, which has no requests perhaps. Attempts are not counted by rule.
func Routes(s Seen, self mesh.ClusterName, by func(Ruled) Rule, known []Rule) []Route {
	type key struct {
		Rule
		cluster mesh.ClusterName
	}
	rows, named := map[key]*Route{}, map[Rule]bool{}
	row := func(k key) *Route {
		r := rows[k]
		if r == nil {
			r = &Route{Rule: k.Rule, Row: Row{Subject: Subject{Namespace: k.Object.Namespace, Name: k.Object.Name, Cluster: k.cluster}, Calls: &health.Calls{}, Callers: true, State: Fresh}}
			rows[k], named[k.Rule] = r, true
		}
		return r
	}
	// A server does not know the route. Its denials are shared among a client's routes by the responses that look like them.
	type calls struct {
		client end
		to     road
	}
	denied, suspects := map[calls]DenialSum{}, map[calls]map[*Route]uint64{} // the nil Route has requests that no rule took
	for r := range s.Window.Rows() {
		of := calls{endOf(&r.Source), road{to: r.Destination.Cluster, service: ServiceOf(r.Service)}}
		if r.Denied > 0 {
			denied[of] = denied[of].addRow(r)
		}
		if r.Reporter != traffic.Source || r.From != self {
			continue
		}
		var route *Route
		if r.Route != "" {
			route = row(key{by(Ruled{r.Service, r.Source.Namespace, r.Route}), r.Destination.Cluster})
			route.Calls.Add(new(CallsOf(r)))
		}
		if suspect(&r.Series) && r.Requests > 0 {
			if suspects[of] == nil {
				suspects[of] = map[*Route]uint64{}
			}
			suspects[of][route] += r.Requests
		}
	}
	for of, routes := range suspects {
		var all uint64
		for _, n := range routes {
			all += n
		}
		delete(routes, nil)
		for route, n := range routes {
			for k, total := range denied[of] {
				if !k.dryRun {
					route.Denials = route.Denials.plus(k, uint64(math.Round(float64(min(total, all))*float64(n)/float64(all))))
				}
			}
		}
	}
	for _, k := range known {
		if !named[k] {
			row(key{Rule: k})
		}
	}
	age, stale, heard := s.age(self)
	out := make([]Route, 0, len(rows))
	for _, r := range rows {
		r.Denials.addTo(r.Calls)
		switch {
		case !heard:
			r.Calls, r.State = nil, Unknown
		case stale:
			r.State = Stale
		}
		r.Age = age
		out = append(out, *r)
	}
	slices.SortFunc(out, func(a, b Route) int { return cmp.Or(a.Rule.compare(b.Rule), cmp.Compare(a.Cluster, b.Cluster)) })
	return out
}
