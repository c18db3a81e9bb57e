package telemetry

import (
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file adds up the open connections that several sources report, such as proxies or control-plane replicas.
//
// Opened minus closed connections would not do: a killed proxy never reports its closes, and a new control plane missed the opens.

// OpenCounts are open connections and streams. They do not change once they have been passed on.
type OpenCounts map[traffic.Series]uint64

// OpenReport has all open connections of one source, and replaces its last Report.
type OpenReport struct {
	Cluster mesh.ClusterName
	// Source tells a cluster's sources apart.
	Source uint64
	// TTL is how long the Report holds if no other follows.
	TTL  time.Duration
	Open OpenCounts
}

// OpenSink receives reports.
type OpenSink interface {
	SetOpen(now time.Time, r OpenReport)
}

type source struct {
	cluster mesh.ClusterName
	id      uint64
}

type entry struct {
	open    OpenCounts
	expires time.Time
}

// OpenTable holds the latest report of each source. It is not safe for concurrent use.
type OpenTable map[source]entry

// SetOpen implements Sink.
func (t OpenTable) SetOpen(now time.Time, r OpenReport) {
	if len(r.Open) == 0 {
		delete(t, source{r.Cluster, r.Source})
		return
	}
	t[source{r.Cluster, r.Source}] = entry{r.Open, now.Add(r.TTL)}
}

// Sums drops the expired reports, and adds up the others by cluster.
func (t OpenTable) Sums(now time.Time) map[mesh.ClusterName]OpenCounts {
	out := map[mesh.ClusterName]OpenCounts{}
	for from, e := range t {
		if now.After(e.expires) {
			delete(t, from)
			continue
		}
		if out[from.cluster] == nil {
			out[from.cluster] = OpenCounts{}
		}
		for series, n := range e.open {
			out[from.cluster][series] += n
		}
	}
	return out
}
