package observe

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// slice is how finely the last minute is remembered.
	slice = 10 * time.Second
	// kept is how many slices are: with the present one, which has just begun, a minute.
	kept = int64(time.Minute/slice) + 1
	// settled is how long after a start agents bring back what was called before it. Nobody can tell when that was, so that others are not
	// told what clients have seen of it: they compare it with what their servers have counted meanwhile.
	settled = 15 * time.Second
	// maxKeys bounds a tally: 10,000 services that four clusters call. Callers say what they call, so they could fill it.
	maxKeys = 40_000
)

// Key is by what calls are told.
type Key struct {
	Service  mesh.ServiceName
	Protocol mesh.Protocol
	// Other is the cluster at the other end; empty: not known.
	Other mesh.ClusterName
	// Used: it is a service of Other, as clients here have seen it; else one of this cluster, as its servers have.
	Used bool
}

// Count is what was counted under a Key since the tally began.
type Count struct {
	// Buckets are requests by the time they took, as in [traffic.Counts].
	Buckets [len(traffic.Bounds) + 1]uint64
	// Failed are requests, or connections, that ended badly.
	Failed uint64
	// Attempts are those that clients made; servers have none.
	Attempts uint64
	// Opened and Closed are connections of TCP, Sent and Received bytes of those that have closed.
	Opened, Closed, Sent, Received uint64
	// interrupted are the sessions that these proxies cut, and atGateway those that the east-west gateways cut.
	interrupted, atGateway uint64
	// open is a gauge. Only a Counted has it, and neither sparse nor since.
	open uint64
}

// sparse is c in little room; unpack takes it out.
func (c *Count) sparse() traffic.Sparse {
	all := [8 + len(c.Buckets)]uint64{c.Failed, c.Attempts, c.Opened, c.Closed, c.Sent, c.Received, c.interrupted, c.atGateway}
	copy(all[8:], c.Buckets[:])
	return traffic.SparseOf(all[:])
}

func unpack(kept traffic.Sparse) Count {
	var all [8 + len(Count{}.Buckets)]uint64
	kept.To(all[:])
	return Count{Failed: all[0], Attempts: all[1], Opened: all[2], Closed: all[3], Sent: all[4], Received: all[5],
		interrupted: all[6], atGateway: all[7], Buckets: [len(Count{}.Buckets)]uint64(all[8:])}
}

// add adds o.
func (c *Count) add(o *Count) {
	for i, n := range o.Buckets {
		c.Buckets[i] += n
	}
	c.Failed += o.Failed
	c.Attempts += o.Attempts
	c.Opened += o.Opened
	c.Closed += o.Closed
	c.Sent += o.Sent
	c.Received += o.Received
	c.interrupted += o.interrupted
	c.atGateway += o.atGateway
	c.open += o.open
}

// since is what has come since o; false: some of it has fallen.
func (c *Count) since(o *Count) (d Count, ok bool) {
	ok = c.Failed >= o.Failed && c.Attempts >= o.Attempts && c.Opened >= o.Opened && c.Closed >= o.Closed && c.Sent >= o.Sent && c.Received >= o.Received
	for i := range c.Buckets {
		ok = ok && c.Buckets[i] >= o.Buckets[i]
		d.Buckets[i] = c.Buckets[i] - o.Buckets[i]
	}
	d.Failed, d.Attempts, d.Opened, d.Closed = c.Failed-o.Failed, c.Attempts-o.Attempts, c.Opened-o.Opened, c.Closed-o.Closed
	d.Sent, d.Received = c.Sent-o.Sent, c.Received-o.Received
	d.interrupted, d.atGateway = c.interrupted-o.interrupted, c.atGateway-o.atGateway
	return d, ok && c.interrupted >= o.interrupted && c.atGateway >= o.atGateway
}

// largest is the largest of the numbers.
func (c *Count) largest() uint64 {
	return max(slices.Max(c.Buckets[:]), c.Failed, c.Attempts, c.Opened, c.Closed, c.Sent, c.Received, c.interrupted, c.atGateway, c.open)
}

// calls are the requests, or the connections that have closed.
func (c *Count) calls() uint64 {
	n := c.Closed
	for _, in := range c.Buckets {
		n += in
	}
	return n
}

// Tally is what this cluster's proxies have counted since the control plane started, as it is told to others: of calls to its services,
// and of those that went to other clusters. It may be used from any goroutine.
type Tally struct {
	// Incarnation tells the counts of one start from those of another.
	Incarnation uint64
	begun       time.Time

	mu sync.Mutex // guards what follows
	// served are the services here, which callers could fill; used those of other clusters.
	served, used map[Key]*row
	denied       map[deniedKey]*row
	clients      map[clientKey]*row
	failures     map[traffic.Series]*row
	// number is how often somebody has looked.
	number uint64
	swept  int64 // the slice of the last dropIdle
	// open are the rows that have open connections.
	open []*row
}

// row is one count, and what it was in the last minute.
type row struct {
	total Count
	begun uint64 // Tally.number then
	// past are the values at the beginnings of the slices in which it has moved, oldest first.
	past []point
	// open are the connections that were open in the slice openAt.
	open   uint64
	openAt int64
}

type point struct {
	slice int64 // since 1970
	count Count
}

// NewTally begins to count.
func NewTally(now time.Time) *Tally {
	return &Tally{
		Incarnation: uint64(now.UnixMilli()), begun: now,
		served: map[Key]*row{}, used: map[Key]*row{}, denied: map[deniedKey]*row{}, clients: map[clientKey]*row{},
		failures: map[traffic.Series]*row{},
	}
}

// Add adds what proxies of this cluster have counted. Of what callers have counted only calls to other clusters are told: of the rest the
// servers tell. An east-west gateway counts the same connections as the servers behind it, so only the sessions that it cuts count.
func (t *Tally) Add(now time.Time, s *traffic.Series, c *traffic.Counts) {
	t.addFailure(now, s, c.Ended())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(now, s, c)
}

// SetOpen replaces the open connections of this cluster's proxies. They expire after 10 to 20 s.
func (t *Tally) SetOpen(now time.Time, open map[traffic.Series]uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.open {
		r.open = 0
	}
	t.open = nil
	for s, n := range open {
		t.add(now, &s, &traffic.Counts{Open: n})
	}
}

// addOpen needs mu.
func (t *Tally) addOpen(at int64, r *row, n uint64) {
	if n > 0 {
		r.open, r.openAt, t.open = r.open+n, at, append(t.open, r)
	}
}

// add needs mu.
func (t *Tally) add(now time.Time, s *traffic.Series, c *traffic.Counts) {
	host := s.Service
	if s.Protocol == mesh.TCP { // the server of a routed connection knows only the backend
		host = cmp.Or(s.Backend, host)
	}
	service, _, ok := mesh.ParseHost(host)
	key := Key{service, s.Protocol, s.Source.Cluster, false}
	if s.Reporter == traffic.Source {
		key.Other, key.Used = s.Destination.Cluster, true
		ok = ok && key.Other != "" && key.Other != s.Source.Cluster && now.Sub(t.begun) >= settled
	}
	if !ok || s.Reporter == traffic.Passing && c.Interrupted == 0 || key.Used && s.Denial.Reason != "" {
		return
	}
	more := Count{Buckets: c.Buckets, Opened: c.Opened, Closed: c.Closed, Sent: c.Sent, Received: c.Received, interrupted: c.Interrupted}
	if s.Reporter == traffic.Passing {
		key.Other, more = "", Count{atGateway: c.Interrupted}
	}
	if s.Failed() {
		more.Failed = more.calls()
	}
	if key.Used {
		more.Attempts = c.Attempts
	}
	at := sliceOf(now)
	t.dropIdle(at)
	if c.Denied+c.WouldDeny > 0 {
		t.addDenied(at, service, s, c) // the service gets its row below, even if it served nothing
	}
	rows := t.served
	if key.Used {
		rows = t.used
	}
	r := rows[key]
	if r == nil {
		if len(rows) >= maxKeys && !purge(rows, at) {
			return
		}
		r = &row{begun: t.number}
		rows[key] = r
	}
	r.add(at, &more)
	t.addOpen(at, r, c.Open)
	if !key.Used {
		t.addClient(at, clientKey{service, s.Protocol, s.Source}, &more, c.Open)
	}
}

// add adds counts in the slice at.
func (r *row) add(at int64, more *Count) {
	if n := len(r.past); n == 0 || r.past[n-1].slice < at {
		for len(r.past) > 0 && r.past[0].slice <= at-kept {
			r.past = r.past[1:]
		}
		r.past = append(r.past, point{at, r.total})
	}
	r.total.add(more)
}

func sliceOf(t time.Time) int64 { return t.UnixNano() / int64(slice) }

// purge forgets what has not moved for a minute; false: there is nothing like that.
func purge[K comparable](rows map[K]*row, at int64) bool {
	before := len(rows)
	for key, r := range rows {
		if r.past[len(r.past)-1].slice <= at-kept {
			delete(rows, key)
		}
	}
	return len(rows) < before
}

// Counted is what a Tally has at one moment.
type Counted struct {
	Served []Served // by name and protocol
	Used   []Used   // by cluster, then likewise

	denied   map[deniedKey]deniedCount
	clients  []clientCount  // busiest first
	failures []failureCount // most frequent first; only of the present
}

// Used is what clients here have seen of a service in another cluster. It has no callers.
type Used struct {
	Cluster mesh.ClusterName
	Served
}

// Served is what the servers of one service have counted, for one protocol.
type Served struct {
	Service  mesh.ServiceName
	Protocol mesh.Protocol
	Count
	// Minute is how many of the calls came in the last minute, or are open.
	Minute uint64
	// Callers are the clusters that are known to have called, by name.
	Callers []Called
	// Begun is the number of the last look at which there was nothing yet.
	Begun uint64
}

// Called is what one cluster has called: requests, or connections that have closed, and those that ended badly.
type Called struct {
	Cluster       mesh.ClusterName
	Calls, Failed uint64
	Begun         uint64

	open, sent, received uint64
}

// Look gives the counts as they are, and the number of this look.
func (t *Tally) Look(now time.Time) (Counted, uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.number++
	purge(t.denied, sliceOf(now))
	purge(t.clients, sliceOf(now))
	counted := t.before(now, 0)
	counted.failures = t.recentFailures(sliceOf(now))
	return counted, t.number
}

// Before gives the counts as they were before the last so many slices of time, of which the present one is the first. What
// there was not yet is there with nothing. Ago is how long ago that was.
func (t *Tally) Before(now time.Time, last int64) (counted Counted, ago time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	begin := (sliceOf(now) - last + 1) * int64(slice)
	return t.before(now, last), max(time.Duration(now.UnixNano()-begin), time.Millisecond)
}

// before needs mu.
func (t *Tally) before(now time.Time, last int64) (out Counted) {
	end := sliceOf(now) - last
	services := map[Key]*Served{}
	for key, r := range t.served {
		count, minute := r.before(end, last)
		of := Key{Service: key.Service, Protocol: key.Protocol}
		s := services[of]
		if s == nil {
			s = &Served{Service: key.Service, Protocol: key.Protocol, Begun: r.begun}
			services[of] = s
		}
		s.add(&count)
		s.Minute, s.Begun = s.Minute+minute, min(s.Begun, r.begun)
		if key.Other != "" {
			s.Callers = append(s.Callers, Called{key.Other, count.calls(), count.Failed, r.begun, count.open, count.Sent, count.Received})
		}
	}
	for _, s := range services {
		slices.SortFunc(s.Callers, func(a, b Called) int { return cmp.Compare(a.Cluster, b.Cluster) })
		out.Served = append(out.Served, *s)
	}
	for key, r := range t.used {
		count, minute := r.before(end, last)
		out.Used = append(out.Used, Used{key.Other, Served{Service: key.Service, Protocol: key.Protocol, Count: count, Minute: minute, Begun: r.begun}})
	}
	for key, r := range t.denied {
		if out.denied == nil {
			out.denied = map[deniedKey]deniedCount{}
		}
		count, minute := r.before(end, last)
		out.denied[key] = deniedCount{deniedTotal{count.Closed, count.Attempts}, minute, r.begun}
	}
	out.clients = t.clientsBefore(end, last)
	slices.SortFunc(out.Served, func(a, b Served) int { return a.compare(&b) })
	slices.SortFunc(out.Used, func(a, b Used) int { return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), a.compare(&b.Served)) })
	return out
}

// before is what a row had before the last so many slices, which end says, too, and how many calls came in the minute before that.
func (r *row) before(end, last int64) (count Count, minute uint64) {
	count = r.total
	for i := len(r.past) - 1; i >= 0 && r.past[i].slice > end-kept; i-- {
		if last > 0 && r.past[i].slice > end {
			count = r.past[i].count
		}
		minute = count.calls() - r.past[i].count.calls()
	}
	if last == 0 && r.openAt >= end-1 {
		count.open = r.open
	}
	return count, minute + count.open
}

func (s *Served) compare(o *Served) int {
	return cmp.Or(cmp.Compare(s.Service.Namespace, o.Service.Namespace), cmp.Compare(s.Service.Name, o.Service.Name), cmp.Compare(s.Protocol, o.Protocol))
}
