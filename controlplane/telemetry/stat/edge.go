package stat

import (
	"cmp"
	"iter"
	"maps"
	"time"
	"unique"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Edge is the calls of one workload for one service in one cluster, as both ends have counted them.
type Edge struct {
	// Source and Destination have no App and Version. What no end knows is empty: of a call that found no server, all of
	// Destination; of one that another cluster tells of, the workloads.
	Source, Destination traffic.Party
	Service             Service
	Protocol            mesh.Protocol
	// MTLS tells whether ends have seen each other's certificates; nil where no call came through, or nobody tells.
	MTLS *bool
	// Callers and Servers are what each end has counted; nil is unknown.
	Callers, Servers *health.Calls
	// Lost are attempts that no server has seen though there was time to say so; nil where one end is unknown.
	Lost *uint64
	// Age is how long ago the end that has been silent for longer was heard; Stale says that it is too long for one of them.
	Age   time.Duration
	Stale bool
	// Denials are the calls that a proxy denied; nil if none were reported.
	Denials DenialSum
	// ByServers is set if the count that applies is Servers.
	ByServers bool

	inUse bool // see [telemetry.Row.InUse]
}

// Calls is the input of every sum and verdict: each call once, with its denials, and the latency at both ends.
func (e *Edge) Calls() health.Calls {
	c := *e.counted()
	if e.Servers != nil {
		c.Took = e.Servers.Took
	}
	e.Denials.addTo(&c)
	return c
}

func (e *Edge) counted() *health.Calls {
	if e.ByServers {
		return e.Servers
	}
	return e.Callers
}

// serversSuffice reports whether the servers' count replaces that of another cluster's clients, which arrives some seconds later.
// It does unless the clients had another outcome: they saw more failures, or their retries hid some.
func (e *Edge) serversSuffice() bool {
	clients, servers := e.Callers, e.Servers
	if servers == nil || servers.Number == 0 || clients.Errors > servers.Errors {
		return false
	}
	retried := clients.Number > 0 && clients.Attempts > clients.Number && !e.Stale
	return !retried || clients.Errors == servers.Errors
}

// Level is how finely edges are told apart.
type Level uint8

const (
	// ByWorkload tells as much as is known. What another cluster has received from several workloads of this one is known as a
	// sum only; then Servers is nil.
	ByWorkload Level = iota
	// ByCluster adds up the workloads of each cluster, which all clusters can tell.
	ByCluster
	// ByService has as Source.Workload what workloads with several versions have in common, and tells servers apart by cluster alone.
	ByService
	// ByPair adds up all calls from one cluster to another.
	ByPair
)

// ends is what the calls of an edge have in common. Names are shared: there may be very many.
type ends struct {
	source, destination unique.Handle[end]
	service             unique.Handle[Service]
	protocol            mesh.Protocol
}

// join puts together what callers and servers say of the same calls, in no order. Each edge is good only until the next.
func join(s Seen, rows iter.Seq[*telemetry.Row], level Level) iter.Seq[*Edge] {
	s.findSessions()
	f := fold(&s, rows, level)
	f.addReported(&s, level)
	unseen := f.refine()
	callers, servers, also := f.callers, f.servers, f.also
	var known roads
	aliased := roadsOf(also)
	for k, c := range servers {
		same := []ends{k}
		if callers[k] == nil {
			if known == nil {
				known = roadsOf(callers)
			}
			same = known.like(k)
		}
		if len(same) == 0 {
			for _, alias := range aliased.like(k) {
				same = append(same, also[alias])
			}
		}
		if len(same) == 0 && k.protocol.IsHTTP() {
			same = known.inspected(k, callers)
		}
		c.callers = len(same)
		for _, one := range same {
			callers[one].servers = append(callers[one].servers, c)
		}
	}
	f.edges = callers
	maps.Copy(f.edges, unseen)
	for k, c := range servers {
		if c.callers == 0 {
			f.edges[k] = c
		}
	}
	f.deny(s.Window, level)
	return func(yield func(*Edge) bool) {
		var d drawn
		for k, c := range f.edges {
			if c.client {
				s.called(&d, k, c)
			} else {
				d.Edge, d.servers = s.edge(k, c), health.Unpack(c.counted)
				d.Servers, d.ByServers = &d.servers, true
			}
			if !yield(&d.Edge) {
				return
			}
		}
	}
}

// drawn is an edge with the room for its counts.
type drawn struct {
	Edge
	callers, servers health.Calls
}

// called is an edge that callers tell of, and perhaps servers, too.
func (s *Seen) called(e *drawn, k ends, c *side) {
	e.Edge, e.callers = s.edge(k, c), health.Unpack(c.counted)
	e.Callers = &e.callers
	if age, stale, heard := s.age(k.destination.Value().cluster); heard && !c.partial {
		e.servers = health.Calls{} // until a row says otherwise, it has received nothing
		e.Servers, e.Age, e.Stale = &e.servers, max(e.Age, age), e.Stale || stale
	}
	if c.routed && (len(c.servers) == 0 || k.destination.Value().cluster != s.Window.Self) {
		e.Servers = nil // other clusters and older agents report these calls under the requested service
	}
	if len(c.servers) == 0 && c.unproxied > 0 && c.unproxied == e.callers.Number {
		e.Servers = nil
	}
	var early, refused uint64
	for _, of := range c.servers {
		e.MTLS = cmp.Or(e.MTLS, of.mtls())
		e.Source.Principal = cmp.Or(e.Source.Principal, of.source)
		if of.callers > 1 {
			e.Servers = nil
		} else if e.Servers != nil {
			e.Servers.Add(new(health.Unpack(of.counted)))
			early, refused = early+of.early, refused+of.failedConnections
		}
	}
	if e.Servers != nil {
		attempts, received := e.Callers.Attempts-c.late, e.Servers.Number+early+c.unproxied
		e.Lost = new(attempts - min(attempts, received))
		if k.protocol.IsHTTP() && e.Servers.Number == 0 && k.destination.Value().cluster == s.Window.Self {
			// An ingress gateway never reports as a server, but a successful response proves that it got the request.
			*e.Lost = min(*e.Lost, e.Callers.Attempts-min(e.Callers.Attempts, e.Callers.Number-e.Callers.Errors))
		}
		// A client's proxy cannot tell that the application refused a connection.
		refused = min(refused-min(refused, c.failedConnections), e.callers.Number-e.callers.Errors)
		e.callers.Errors += refused
		e.callers.Excused += min(refused, e.servers.Excused)
		// Servers report a connection sooner than clients, and clients of earlier releases report none.
		e.callers.Open = max(e.callers.Open, e.servers.Open)
		e.callers.Interrupted = max(e.callers.Interrupted, min(e.servers.Interrupted, e.callers.Number-e.callers.Errors))
		e.inUse = e.inUse || e.callers.Open > 0
	}
	e.ByServers = (c.told || c.inspected) && e.serversSuffice()
}

// road is what both ends of a call always agree on. Without a service it is all of two clusters.
type road struct {
	from, to mesh.ClusterName
	service  Service
}

// roads are the calls that one side tells of.
type roads map[road][]ends

func roadsOf[T any](told map[ends]T) roads {
	out := roads{}
	for k := range told {
		r := road{k.source.Value().cluster, k.destination.Value().cluster, k.service.Value()}
		out[r] = append(out[r], k)
		if r.service != (Service{}) {
			r.service = Service{}
			out[r] = append(out[r], k)
		}
	}
	return out
}

// like are those that the other side may mean, which knows less of them, or more.
func (r roads) like(k ends) (same []ends) {
	for _, one := range r[road{k.source.Value().cluster, k.destination.Value().cluster, k.service.Value()}] {
		if one.protocol.IsHTTP() == k.protocol.IsHTTP() && fits(one.source, k.source) && fits(one.destination, k.destination) {
			same = append(same, one)
		}
	}
	return same
}

// inspected returns the TCP client whose connections carried the requests of the server k, if only one can have, and marks it.
// A client's sidecar treats a connection as TCP if its first bytes come late, and the server's may still detect HTTP.
func (r roads) inspected(k ends, callers map[ends]*side) []ends {
	k.protocol = mesh.TCP
	same := r.like(k)
	if len(same) != 1 || callers[same[0]].told {
		return nil
	}
	callers[same[0]].inspected = true
	return same
}

// edge has all but the counts.
func (s *Seen) edge(k ends, c *side) Edge {
	e := Edge{Source: k.source.Value().party(), Destination: k.destination.Value().party(), Service: k.service.Value(), Protocol: k.protocol, MTLS: c.mtls()}
	e.Source.Principal, e.Destination.Principal = c.source, c.destination
	e.Age, e.Stale, _ = s.age(c.from)
	e.inUse, e.Denials = c.inUse || c.denials != nil, c.denials
	return e
}

// fits tells whether two ends may speak of the same party: one may know less of it.
func fits(of, or unique.Handle[end]) bool {
	a, b := of.Value(), or.Value()
	same := func(a, b string) bool { return a == "" || b == "" || a == b }
	return a.istio == b.istio && same(a.namespace, b.namespace) && same(a.workload, b.workload)
}
