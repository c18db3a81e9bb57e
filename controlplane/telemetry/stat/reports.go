package stat

import (
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
)

// reportLifetime is a little more than the longest interval between two metrics summaries.
const reportLifetime = 70 * time.Second

// DiagnosisReports holds the latest failures that each other cluster has reported. The zero value is ready.
type DiagnosisReports struct {
	mu     sync.Mutex // guards latest
	latest map[mesh.ClusterName]report
}

type report struct {
	at   time.Time
	rows []observe.Row
}

// Set replaces a cluster's report.
func (r *DiagnosisReports) Set(from mesh.ClusterName, at time.Time, rows []observe.Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[mesh.ClusterName]report{}
	}
	r.latest[from] = report{at, rows}
}

// Current returns the failures of all reports that have not expired.
func (r *DiagnosisReports) Current(now time.Time) (out []observe.Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for from, one := range r.latest {
		if now.Sub(one.at) > reportLifetime {
			delete(r.latest, from)
			continue
		}
		out = append(out, one.rows...)
	}
	return out
}
