package observe

import (
	"errors"
	"fmt"
	"math/bits"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// maxServices is how many services of one other cluster are ever known by their name alone: it can make up any.
const maxServices = 10_000

// mostCalls are more than are ever counted.
const mostCalls = 1 << 44

// ErrNumbering is the error of a digest about another list of services than the one held. The next one may be right.
var ErrNumbering = errors.New("the metrics summary refers to a different catalogue version")

// Row is what has newly been counted of one series.
type Row struct {
	traffic.Series
	traffic.Counts
}

// Reading is what a digest has brought.
type Reading struct {
	// At is when the counts were so, by the receiver's clock.
	At   time.Time
	Rows []Row
	// Period is when the next one comes.
	Period time.Duration
	// Rest are services that the exporter had no room for.
	Rest int
	// Dropped are counts that cannot be right: of unknown services, or lower than before.
	Dropped int
	// Failures are the causes of the last minute's failures, with their numbers in Requests. They replace those of the last Reading.
	Failures []Row
}

// Peer is who tells, and to whom.
type Peer struct {
	Name, Self mesh.ClusterName
	// Member tells whether a cluster is one of the federation.
	Member func(mesh.ClusterName) bool
	// Catalogue is what is held of the peer's, Before the list that was held before.
	Catalogue, Before Names
}

// Reader makes what is new out of the counts of one other cluster. It is for one goroutine.
type Reader struct {
	begun       bool
	at          time.Time     // of the last digest
	past        bool          // it was of the last minute's
	period      time.Duration // until the next one, as it said
	incarnation uint64
	number      uint64
	moved       int  // how many rows the last digest gave: the next will have about as many
	held        held // of what is served without Other: all together. Of callers only Closed, Failed and the bytes
	named       map[mesh.ServiceName]bool
	denied      map[traffic.Series]deniedTotal // the totals in the last digest
	clients     map[clientKey]clientTotal      // likewise
}

// Begun tells whether a digest has been read, with which later ones are compared.
func (r *Reader) Begun() bool { return r.begun }

// Read takes the next digest. What it says of anybody but the peer's own services cannot be said.
func (r *Reader) Read(now time.Time, response *observepb.ObserveResponse, from *Peer) (Reading, error) {
	d := &observepb.Digest{}
	for _, part := range [][]byte{response.GetDigest(), response.GetOwn()} {
		if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(part, d); err != nil {
			return Reading{}, fmt.Errorf("read metrics summary of cluster %q: %w", from.Name, err)
		}
	}
	out := Reading{At: now.Add(-time.Duration(d.AgoMs) * time.Millisecond), Period: time.Duration(response.GetPeriodMs()) * time.Millisecond, Rest: int(d.Rest)}
	catalogue := &from.Catalogue
	if d.Numbering != catalogue.numbering {
		catalogue = &from.Before
	}
	if d.Numbering != catalogue.numbering {
		return out, fmt.Errorf("read metrics summary of cluster %q: %w", from.Name, ErrNumbering)
	}
	if d.AgoMs > 0 && !r.past {
		if r.begun && now.Sub(r.at) < time.Duration(kept)*slice {
			return out, nil // the last minute was told when it was
		}
		*r = Reader{named: r.named}
	}
	next := &reading{Reader: r, out: &out, peer: from, restarted: r.begun && d.Incarnation != r.incarnation, held: unused.Get().(counts)}
	defer next.held.free()
	out.Rows = make([]Row, 0, r.moved)
	r.denied = next.denials(d, next.services(d, catalogue))
	r.clients = next.totals
	next.late = r.begun && !r.past && out.At.Sub(r.at) > 3*max(r.period, Shortest)
	next.used(d)
	next.failures(d)
	if d.Rest > 0 && !next.restarted && len(r.held)+len(next.held) <= maxKeys {
		for _, of := range r.held {
			if _, told := next.held[of.Key]; !told {
				next.held[of.Key] = of.Sparse
			}
		}
	}
	r.period = out.Period
	r.begun, r.at, r.past, r.incarnation, r.number, r.held, r.moved = true, out.At, d.AgoMs > 0, d.Incarnation, d.Number, next.held.held(), len(out.Rows)
	return out, nil
}

// reading is a digest that is being read.
type reading struct {
	*Reader
	out       *Reading
	peer      *Peer
	restarted bool // the counts have begun anew since the last digest
	// late: nobody knows when what has come since the last digest was called. Servers here have counted it then, and what clients saw
	// would seem to be lost.
	late bool
	held counts
	rows []Row // room for those of one service
	// totals are those of this digest's clients.
	totals map[clientKey]clientTotal
}

// services makes rows of what has moved. If the digest has denials, it returns the host of each valid service.
func (r *reading) services(d *observepb.Digest, catalogue *Names) (hosts []mesh.Host) {
	if len(d.NamedDenials) > 0 {
		d.Denials = d.NamedDenials
	}
	if len(d.Denials) > 0 {
		hosts = make([]mesh.Host, len(d.Services))
	}
	callers, clients, next := r.callers(d), r.clientsByPlace(d), uint32(0)
	for i, s := range d.Services {
		listed := s.Place != nil || s.Name == ""
		if s.Place != nil {
			next = *s.Place
		}
		key, ok := r.key(s, listed, next, catalogue)
		if listed {
			next++
		}
		if _, twice := r.held[key]; !ok || twice {
			r.out.Dropped++
			continue
		}
		count, sound := countOf(s)
		if !sound {
			r.out.Dropped++
			continue
		}
		host := key.Service.LocalHost()
		if listed {
			host = key.Service.ClusterSetHost()
		}
		more := r.since(key, count, d.Number, s.Fresh)
		more.open = count.open
		r.split(key, host, more, callers[i], clients[i], d.Number)
		if hosts != nil {
			hosts[i] = host
		}
	}
	return hosts
}

// countOf is what a service has in a digest; false: it cannot be right.
func countOf(s *observepb.Service) (Count, bool) {
	count := Count{Failed: s.Failed, Opened: s.Opened, Closed: s.Closed, Sent: s.Sent, Received: s.Received}
	count.open, count.interrupted, count.atGateway = s.Open, s.Interrupted, s.InterruptedAtGateway
	if int(s.First)+len(s.Buckets) > len(count.Buckets) || s.First > uint32(len(count.Buckets)) {
		return count, false
	}
	copy(count.Buckets[s.First:], s.Buckets)
	return count, count.largest() <= mostCalls
}

// add takes rows over that have anything.
func (r *reading) add(rows []Row) {
	for _, row := range rows {
		if row.Counts != (traffic.Counts{}) {
			r.out.Rows = append(r.out.Rows, row)
		}
	}
}

// split makes rows of what a service has newly counted, one for each caller that is known and one for the rest.
func (r *reading) split(key Key, host mesh.Host, all Count, callers []caller, clients []*observepb.Client, number uint64) {
	series := traffic.Series{
		Reporter: traffic.Destination, Protocol: key.Protocol, Service: host,
		Destination: traffic.Party{Cluster: r.peer.Name, Namespace: key.Service.Namespace},
	}
	calls := all.calls()
	failed := min(all.Failed, calls)
	good := calls - failed
	rows := r.rows[:0]
	for _, c := range callers {
		key.Other = c.cluster
		more := r.since(key, Count{Closed: c.calls, Failed: c.failed, Sent: c.sent, Received: c.received}, number, c.fresh)
		// One digest is of one moment, so a caller has no more than there are.
		bad := min(more.Failed, more.Closed, failed)
		well := min(more.Closed-bad, good)
		good, failed = good-well, failed-bad
		part := traffic.Counts{Open: min(c.open, all.open), Sent: min(more.Sent, all.Sent), Received: min(more.Received, all.Received)}
		all.open, all.Sent, all.Received = all.open-part.Open, all.Sent-part.Sent, all.Received-part.Received
		series.Source.Cluster = c.cluster
		for _, client := range clients {
			if mesh.ClusterName(client.Cluster) == c.cluster {
				rows = r.client(rows, series, key.Service, client, number, &well, &bad, &part.Open)
			}
		}
		rows = ended(rows, series, well, bad)
		if part.Open+part.Sent+part.Received > 0 {
			rows = append(rows, Row{series, part})
		}
	}
	series.Source.Cluster = ""
	rows = ended(rows, series, good, failed)
	deal(rows, all.Buckets)
	if all.open > 0 {
		rows = append(rows, Row{series, traffic.Counts{Open: all.open}})
	}
	if key.Protocol == mesh.TCP {
		rows = append(rows, Row{series, traffic.Counts{Opened: all.Opened, Sent: all.Sent, Received: all.Received, Interrupted: all.interrupted}})
		series.Reporter = traffic.Passing
		rows = append(rows, Row{series, traffic.Counts{Interrupted: all.atGateway}})
	}
	r.add(rows)
	r.rows = rows
}

// unreached are the flags of a TCP connection that found no server, which is how one fails.
const unreached = "UF,URX"

// ended appends the calls of a series that went well, and those that ended badly.
func ended(rows []Row, s traffic.Series, well, bad uint64) []Row {
	failed := s
	if s.Protocol == mesh.TCP {
		failed.Flags = unreached
		return append(rows, Row{s, traffic.Counts{Closed: well}}, Row{failed, traffic.Counts{Closed: bad}})
	}
	s.Code, failed.Code = 200, 500
	return append(rows, Row{s, traffic.Counts{Requests: well}}, Row{failed, traffic.Counts{Requests: bad}})
}

// deal shares out how long requests took. That is told of all callers together, so each gets its part of every bucket: sums are exact,
// and a caller's quantiles are the service's.
func deal(rows []Row, buckets [len(traffic.Bounds) + 1]uint64) {
	left, all := make([]uint64, len(rows)), uint64(0)
	for i := range rows {
		left[i] = rows[i].Requests
		all += left[i]
	}
	for b, n := range buckets {
		rest := all
		all -= min(n, all)
		for i := range rows {
			if left[i] == 0 {
				continue
			}
			high, low := bits.Mul64(n, left[i])
			part, _ := bits.Div64(high, low, rest) // n <= rest, so it is left[i] at most
			rest -= left[i]
			n -= part
			left[i] -= part
			rows[i].Buckets[b] = part
		}
	}
}

// key is what a service is counted by, which is in that place of the catalogue if it is listed.
func (r *reading) key(s *observepb.Service, listed bool, place uint32, catalogue *Names) (key Key, ok bool) {
	switch s.Protocol {
	case observepb.Protocol_PROTOCOL_UNSPECIFIED:
		key.Protocol = mesh.HTTP
	case observepb.Protocol_PROTOCOL_GRPC:
		key.Protocol = mesh.GRPC
	case observepb.Protocol_PROTOCOL_TCP:
		key.Protocol = mesh.TCP
	default:
		return key, false
	}
	if listed {
		if int(place) >= len(catalogue.list) {
			return key, false
		}
		key.Service = catalogue.list[place]
		return key, true
	}
	key.Service = mesh.ServiceName{Namespace: s.Namespace, Name: s.Name}
	if !r.named[key.Service] {
		if key.Service.Validate() != nil || len(r.named) >= maxServices {
			return key, false
		}
		if r.named == nil {
			r.named = map[mesh.ServiceName]bool{}
		}
		r.named[key.Service] = true
	}
	return key, true
}

// since is what has come under a key since the last digest. Of a count that was not told before it is nothing, unless it was
// nothing then.
func (r *reading) since(key Key, count Count, number uint64, fresh uint32) Count {
	r.held[key] = count.sparse()
	last, told := r.Reader.held.of(key)
	switch {
	case !r.begun:
		return Count{}
	case r.restarted:
		return count
	case !told && !r.isNew(number, fresh):
		return Count{}
	}
	before := unpack(last)
	more, ok := count.since(&before)
	if !ok {
		r.out.Dropped++
		return Count{}
	}
	return more
}

// isNew reports whether a count in the digest with that number began after the last digest that was read.
func (r *reading) isNew(number uint64, fresh uint32) bool {
	return fresh != 0 && uint64(fresh) <= number && number-uint64(fresh) >= r.number
}

// caller is what one cluster has called of a service.
type caller struct {
	cluster       mesh.ClusterName
	calls, failed uint64
	fresh         uint32

	open, sent, received uint64
}

// callers sorts what is said of callers by the service's place in the digest. Who is no member is nobody.
func (r *reading) callers(d *observepb.Digest) map[int][]caller {
	out, known := map[int][]caller{}, map[mesh.ClusterName]bool{}
	for _, c := range d.Callers {
		name := mesh.ClusterName(c.Cluster)
		if name == "" {
			name = r.peer.Self
		}
		n := len(c.Services)
		if known[name] || !r.peer.Member(name) || len(c.Calls) != n || len(c.Failed) != n || len(c.Fresh) != 0 && len(c.Fresh) != n {
			r.out.Dropped++
			continue
		}
		known[name] = true
		for i, service := range c.Services {
			one := caller{cluster: name, calls: c.Calls[i], failed: c.Failed[i]}
			one.open, one.sent, one.received = orZero(c.Open, i), orZero(c.Sent, i), orZero(c.Received, i)
			if len(c.Fresh) > 0 {
				one.fresh = c.Fresh[i]
			}
			out[int(service)] = append(out[int(service)], one)
		}
	}
	return out
}

// orZero returns an element of a list that the sender may omit.
func orZero(list []uint64, i int) uint64 {
	if i < len(list) {
		return list[i]
	}
	return 0
}
