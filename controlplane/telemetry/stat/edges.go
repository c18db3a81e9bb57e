package stat

import (
	"cmp"
	"slices"
	"time"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Set is edges in the order of their names, and in little room: of a large federation there are tens of thousands, which are kept for all who
// ask the same. [Choice.Of] takes them out.
type Set []kept

// kept is an [Edge].
type kept struct {
	source, destination unique.Handle[traffic.Party]
	service             unique.Handle[Service]
	protocol            mesh.Protocol
	callers, servers    traffic.Sparse // [health.Calls]
	number, lost        uint64         // number is that of [Edge.Calls], with the open ones
	age                 time.Duration
	denials             DenialSum
	flags               flags
}

// flags are what of an edge is true.
type flags uint8

const (
	hasCallers flags = 1 << iota
	hasServers
	hasLost
	hasMTLS
	isMTLS
	isStale
	isByServers
	isWrong
)

// when is the flag, if it is true.
func (f flags) when(so bool) flags {
	if so {
		return f
	}
	return 0
}

// Edges tells who has called whom.
func Edges(s Seen, level Level) Set {
	out := make(Set, 0, s.Window.Most) // for it to grow would take several times as much
	routed := false
	rows := s.Window.Only(func(r *telemetry.Row) bool { // saves a pass over all rows if none is routed
		routed = routed || r.Backend != ""
		return true
	}).Rows()
	for e := range join(s, andBackends(rows, s.backends), level) {
		if c := e.Calls(); e.inUse || c.Number > 0 || c.Attempts > 0 { // else what was before the window
			out = append(out, keep(e))
		}
	}
	if level == ByService && routed {
		out = append(out, routeEdges(s)...)
	}
	slices.SortFunc(out, kept.compare)
	if 4*len(out) < 3*cap(out) {
		out = slices.Clone(out)
	}
	return out
}

func keep(e *Edge) kept {
	calls := e.Calls()
	k := kept{
		source: unique.Make(e.Source), destination: unique.Make(e.Destination), service: unique.Make(e.Service), protocol: e.Protocol,
		number: calls.Number + calls.Open, age: e.Age, denials: e.Denials,
		flags: isStale.when(e.Stale) | isByServers.when(e.ByServers) | isWrong.when(wrong(&calls, e.Lost)),
	}
	if e.Callers != nil {
		k.callers, k.flags = e.Callers.Pack(), k.flags|hasCallers
	}
	if e.Servers != nil {
		k.servers, k.flags = e.Servers.Pack(), k.flags|hasServers
	}
	if e.Lost != nil {
		k.lost, k.flags = *e.Lost, k.flags|hasLost
	}
	if e.MTLS != nil {
		k.flags |= hasMTLS | isMTLS.when(*e.MTLS)
	}
	return k
}

func (k *kept) edge() Edge {
	has := func(f flags) bool { return k.flags&f != 0 }
	e := Edge{
		Source: k.source.Value(), Destination: k.destination.Value(), Service: k.service.Value(), Protocol: k.protocol,
		Age: k.age, Stale: has(isStale), ByServers: has(isByServers), Denials: k.denials,
	}
	if has(hasCallers) {
		e.Callers = new(health.Unpack(k.callers))
	}
	if has(hasServers) {
		e.Servers = new(health.Unpack(k.servers))
	}
	if has(hasLost) {
		e.Lost = new(k.lost)
	}
	if has(hasMTLS) {
		e.MTLS = new(has(isMTLS))
	}
	return e
}

// compare stops at the first difference: most of the time of many edges goes here.
func (k kept) compare(o kept) int {
	if c := compare(k.source, o.source); c != 0 {
		return c
	}
	if k.service != o.service {
		return k.service.Value().compare(o.service.Value())
	}
	return cmp.Or(compare(k.destination, o.destination), cmp.Compare(k.protocol, o.protocol))
}

func compare(of, or unique.Handle[traffic.Party]) int {
	if of == or {
		return 0
	}
	a, b := of.Value(), or.Value()
	if c := cmp.Compare(a.Cluster, b.Cluster); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Workload, b.Workload))
}
