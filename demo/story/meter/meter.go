// Package meter turns what the clusters' control planes have counted into the demo's live table: what was asked, as the
// callers' sidecars saw it, and who answered, as the servers' did. It is pure: [Read] takes out of one control plane's answer
// what it knows by itself, a [Point] adds the clusters up, whatever restarts in between, and [Table] writes the result.
package meter

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Service is a service of the mesh, whatever its port and whichever of its hosts was asked.
type Service struct {
	Namespace, Name string
}

// Server is who answers: what runs in one cluster under one name.
type Server struct {
	Cluster, Workload string
}

// Row is what happened to one service in some time.
type Row struct {
	// Requests counts requests and TCP connections, as callers' sidecars saw them. Retries are attempts beyond the first.
	Requests, Errors, Retries uint64
	// Took is how long requests took, retries included, by the buckets of [traffic.Counts].
	Took [len(traffic.Bounds) + 1]uint64
	// Answers are what servers' sidecars handed to their applications.
	Answers map[Server]uint64
}

// Rows are those of all services.
type Rows map[Service]Row

// Answered is how many requests were answered.
func (r Row) Answered() uint64 {
	var n uint64
	for _, a := range r.Answers {
		n += a
	}
	return n
}

// ByCluster adds up the answers of each cluster.
func (r Row) ByCluster() map[string]uint64 {
	sum := map[string]uint64{}
	for server, n := range r.Answers {
		sum[server.Cluster] += n
	}
	return sum
}

// quantile is in milliseconds; false where no latency is known.
func (r Row) quantile(q float64) (float64, bool) {
	return (&traffic.Counts{Buckets: r.Took}).Quantile(q)
}

// Read takes from the answer of a cluster's control plane what that cluster's own sidecars have counted. The others tell of
// theirs themselves.
func Read(cluster string, edges []*adminpb.Edge) Rows {
	rows := Rows{}
	attempts, tried := map[Service]uint64{}, map[Service]uint64{}
	for _, e := range edges {
		service := Service{e.GetServiceNamespace(), e.GetService()}
		row := rows[service]
		if c := e.GetCallers(); c != nil && e.GetSource().GetCluster() == cluster {
			row.Requests += c.GetNumber()
			row.Errors += c.GetErrors()
			for i, n := range c.GetTook() {
				if i < len(row.Took) {
					row.Took[i] += n
				}
			}
			if e.GetDestination().GetCluster() != "" { // else there was nobody to try
				attempts[service] += c.GetAttempts()
				tried[service] += c.GetNumber()
			}
		}
		if s := e.GetServers(); s.GetNumber() > 0 && e.GetDestination().GetCluster() == cluster {
			if row.Answers == nil {
				row.Answers = map[Server]uint64{}
			}
			row.Answers[Server{cluster, e.GetDestination().GetWorkload()}] += s.GetNumber()
		}
		rows[service] = row
	}
	for service, row := range rows {
		row.Retries = attempts[service] - min(attempts[service], tried[service])
		rows[service] = row
	}
	return rows
}

// with adds the other rows. Neither changes.
func (r Rows) with(o Rows) Rows {
	sum := maps.Clone(r)
	if sum == nil {
		sum = Rows{}
	}
	for service, more := range o {
		row := sum[service]
		row.Requests += more.Requests
		row.Errors += more.Errors
		row.Retries += more.Retries
		for i, n := range more.Took {
			row.Took[i] += n
		}
		row.Answers = maps.Clone(row.Answers)
		if row.Answers == nil {
			row.Answers = map[Server]uint64{}
		}
		for server, n := range more.Answers {
			row.Answers[server] += n
		}
		sum[service] = row
	}
	return sum
}

// Told is what one control plane says.
type Told struct {
	// All is what was counted in Span: since it started, up to an hour.
	All  Rows
	Span time.Duration
	// Now is what was counted in the last Seconds.
	Now     Rows
	Seconds float64
}

// Point is all that was counted up to a moment. It does not change.
type Point struct {
	At time.Time
	// last is the latest that each cluster has told, and before what it had told when it last forgot all.
	last   map[string]Told
	before map[string]Rows
	now    map[string]Told
}

// forgets is by how much a span is shorter when a control plane has started anew; an hour's is rounded.
const forgets = 20 * time.Second

// Next adds a round. A cluster that is missing in it has counted nothing that is known.
func (p Point) Next(at time.Time, round map[string]Told) Point {
	n := Point{At: at, last: maps.Clone(p.last), before: maps.Clone(p.before), now: round}
	if n.last == nil {
		n.last, n.before = map[string]Told{}, map[string]Rows{}
	}
	for cluster, told := range round {
		if last := p.last[cluster]; told.Span < last.Span-min(forgets, last.Span/2) {
			n.before[cluster] = n.before[cluster].with(last.All)
		}
		n.last[cluster] = told
	}
	return n
}

// Total is what was counted from the start.
func (p Point) Total() Rows {
	sum := Rows{}
	for cluster, told := range p.last {
		sum = sum.with(told.All).with(p.before[cluster])
	}
	return sum
}

// Since is what was counted after an earlier point, within the first hour.
func (p Point) Since(earlier Point) Rows {
	rows, before := p.Total(), earlier.Total()
	for service, row := range rows {
		b := before[service]
		row.Requests -= min(row.Requests, b.Requests)
		row.Errors -= min(row.Errors, b.Errors)
		row.Retries -= min(row.Retries, b.Retries)
		for i := range row.Took {
			row.Took[i] -= min(row.Took[i], b.Took[i])
		}
		for server, n := range row.Answers {
			row.Answers[server] -= min(n, b.Answers[server])
		}
		rows[service] = row
	}
	return rows
}

// Live is a row of the live table: Total since the start, Now and Seconds of the last moments.
type Live struct {
	Service    Service
	Total, Now Row
	Seconds    float64
}

// Now is what was counted in the last moments, and their length.
func (p Point) Now() (rows Rows, seconds float64) {
	rows = Rows{}
	for _, told := range p.now {
		rows, seconds = rows.with(told.Now), max(seconds, told.Seconds)
	}
	return rows, seconds
}

// Rows are those of the table now: the given services and any other that was called, in this order and then by name.
func (p Point) Rows(always []Service) []Live {
	total := p.Total()
	now, seconds := p.Now()
	services := slices.Clone(always)
	var others []Service
	for s := range total {
		if !slices.Contains(always, s) {
			others = append(others, s)
		}
	}
	slices.SortFunc(others, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	var list []Live
	for _, s := range append(services, others...) {
		list = append(list, Live{Service: s, Total: total[s], Now: now[s], Seconds: seconds})
	}
	return list
}
