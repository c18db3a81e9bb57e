package stat

import (
	"cmp"
	"math"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// upgraded is the HTTP status of a WebSocket.
const upgraded = 101

// interruptions attributes the sessions that a proxy cut to both of their ends, which see an orderly close.
//
// A gateway does not know its clients. Its cuts are therefore shared among the clients that had long sessions and closed some.
type interruptions map[road]*sessions // by the server's cluster and service

// sessions are those of one service in one cluster.
type sessions struct {
	cuts []telemetry.Row
	ends map[sessionEnd]sessionCount
}

type sessionEnd struct {
	side     *side
	reporter traffic.Reporter
	client   end
}

type sessionCount struct{ peak, closed uint64 }

// add takes a row, which belongs to the side of, or to none if a gateway counted it.
func (all interruptions) add(r *telemetry.Row, of *side) {
	var closed uint64
	if (r.Closed > 0 || r.Code == upgraded) && !r.Failed() {
		closed = r.Ended()
	}
	if closed+r.PeakOpen+r.Interrupted == 0 {
		return
	}
	key := road{to: r.Destination.Cluster, service: ServiceOf(cmp.Or(r.Backend, r.Service))}
	s := all[key]
	if s == nil {
		s = &sessions{ends: map[sessionEnd]sessionCount{}}
		all[key] = s
	}
	if r.Interrupted > 0 {
		s.cuts = append(s.cuts, *r)
	}
	if of != nil {
		e := sessionEnd{of, r.Reporter, endOf(&r.Source)}
		s.ends[e] = sessionCount{s.ends[e].peak + r.PeakOpen, s.ends[e].closed + closed}
	}
}

// attribute adds the cuts to the sides.
func (all interruptions) attribute() {
	for _, s := range all {
		for i := range s.cuts {
			s.share(&s.cuts[i], traffic.Source)
			s.share(&s.cuts[i], traffic.Destination)
		}
	}
}

// share divides a row's cuts among the clients' or the servers' sides. It rounds up, so that no affected client looks healthy.
func (s *sessions) share(cut *telemetry.Row, among traffic.Reporter) {
	var total uint64
	candidates := map[sessionEnd]uint64{}
	for e, c := range s.ends {
		if n := min(c.peak, c.closed); n > 0 && e.reporter == among && affects(cut, e.client) {
			candidates[e], total = n, total+n
		}
	}
	for e, n := range candidates {
		n = min(n, uint64(math.Ceil(float64(cut.Interrupted)*float64(n)/float64(total))))
		e.side.add(&health.Calls{Interrupted: n})
		s.ends[e] = sessionCount{s.ends[e].peak, s.ends[e].closed - n}
	}
}

// affects reports whether a row's cuts can be a client's.
func affects(cut *telemetry.Row, client end) bool {
	if cut.Reporter == traffic.Passing {
		return client.cluster != cut.Destination.Cluster
	}
	same := func(a, b string) bool { return a == "" || b == "" || a == b }
	from := &cut.Source
	return (from.Cluster == "" || from.Cluster == client.cluster) &&
		same(from.Namespace, client.namespace) && same(from.Workload, client.workload)
}
