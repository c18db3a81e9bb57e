// Package opencount adds up the open connections that several sources report, such as proxies or control-plane replicas.
//
// Opened minus closed connections would not do: a killed proxy never reports its closes, and a new control plane missed the opens.
package opencount

import (
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Counts are open connections and streams. They do not change once they have been passed on.
type Counts map[traffic.Series]uint64

// Report has all open connections of one source, and replaces its last Report.
type Report struct {
	Cluster mesh.ClusterName
	// Source tells a cluster's sources apart.
	Source uint64
	// TTL is how long the Report holds if no other follows.
	TTL  time.Duration
	Open Counts
}

// Sink receives reports.
type Sink interface {
	SetOpen(now time.Time, r Report)
}

type source struct {
	cluster mesh.ClusterName
	id      uint64
}

type entry struct {
	open    Counts
	expires time.Time
}

// Table holds the latest report of each source. It is not safe for concurrent use.
type Table map[source]entry

// SetOpen implements Sink.
func (t Table) SetOpen(now time.Time, r Report) {
	if len(r.Open) == 0 {
		delete(t, source{r.Cluster, r.Source})
		return
	}
	t[source{r.Cluster, r.Source}] = entry{r.Open, now.Add(r.TTL)}
}

// Sums drops the expired reports, and adds up the others by cluster.
func (t Table) Sums(now time.Time) map[mesh.ClusterName]Counts {
	out := map[mesh.ClusterName]Counts{}
	for from, e := range t {
		if now.After(e.expires) {
			delete(t, from)
			continue
		}
		if out[from.cluster] == nil {
			out[from.cluster] = Counts{}
		}
		for series, n := range e.open {
			out[from.cluster][series] += n
		}
	}
	return out
}
