package stat

import (
	"cmp"
	"iter"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// A route can send a request for one service to another, its backend. The request counts for both services, but once for
// its workload and its cluster.

// backendOf returns the service that a route sent a series to, if that is not the requested one.
func backendOf(s *traffic.Series) (backend Service, routed bool) {
	if s.Backend == "" {
		return Service{}, false
	}
	backend = ServiceOf(s.Backend)
	return backend, backend != ServiceOf(s.Service)
}

// andBackends repeats each routed row as a row of its backend, if wanted accepts that. The copy's Service equals its Backend.
func andBackends(rows iter.Seq[*telemetry.Row], wanted func(Service) bool) iter.Seq[*telemetry.Row] {
	if wanted == nil {
		return rows
	}
	return func(yield func(*telemetry.Row) bool) {
		var again telemetry.Row
		for r := range rows {
			if !yield(r) {
				return
			}
			if backend, routed := backendOf(&r.Series); routed && wanted(backend) {
				again = *r
				again.Service = r.Backend
				if !yield(&again) {
					return
				}
			}
		}
	}
}

// Edges returns the edges that [Choice.Of] chooses from. If the choice names the backend of a route, they include that
// backend's clients. At the level [ByService], an edge leads from the requested service to each backend instead.
func (c Choice) Edges(s Seen, level Level) Set {
	s.findSessions() // other clients' sessions count too
	s.Window = c.Narrow(s.Window, level)
	if c.Name != "" && (level == ByWorkload || level == ByCluster) {
		s.backends = func(b Service) bool { return b.Name == c.Name && (c.Namespace == "" || b.Namespace == c.Namespace) }
	}
	return Edges(s, level)
}

// routeEdges returns an edge from each service to each backend of its routes, within the cluster that served the requests.
func routeEdges(s Seen) (out Set) {
	s.Reported = nil
	rows := func(yield func(*telemetry.Row) bool) {
		var hop telemetry.Row
		for r := range s.Window.Rows() {
			backend, routed := backendOf(&r.Series)
			if !routed || backend.Namespace == "" {
				continue
			}
			requested := ServiceOf(r.Service)
			hop = *r
			hop.Service = r.Backend
			hop.Source = traffic.Party{Cluster: r.Source.Cluster, Namespace: requested.Namespace, App: requested.Name}
			if requested.Namespace != "" && !yield(&hop) {
				return
			}
		}
	}
	sums := map[ends]*Edge{}
	for e := range join(s, rows, ByService) { // the clients' clusters stay apart until both ends are joined
		from := e.Source
		from.Cluster = cmp.Or(e.Destination.Cluster, from.Cluster)
		k := ends{unique.Make(endOf(&from)), unique.Make(endOf(&e.Destination)), unique.Make(e.Service), e.Protocol}
		if sums[k] == nil {
			sums[k] = &Edge{Source: from, Destination: e.Destination, Service: e.Service, Protocol: e.Protocol, Callers: &health.Calls{}}
		}
		sum := sums[k]
		sum.Callers.Add(e.counted())
		sum.Denials = sum.Denials.merge(e.Denials)
		sum.inUse = sum.inUse || e.inUse
		sum.Age, sum.Stale = max(sum.Age, e.Age), sum.Stale || e.Stale
	}
	for _, e := range sums {
		if e.inUse || e.Callers.Number > 0 {
			out = append(out, keep(e))
		}
	}
	return out
}

// aliases map the ends under which a server can count calls to the ends under which their clients count them.
type aliases map[ends]ends

// add records the alias of a client's row with the ends k. The server of a routed TCP connection knows only the backend.
func (a aliases) add(r *telemetry.Row, k ends) {
	if backend, routed := backendOf(&r.Series); routed && r.Protocol == mesh.TCP && k.service != noService {
		alias := k
		alias.service = unique.Make(backend)
		a[alias] = k
	}
}
