package observe

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// maxFailures limits the kinds of failure in a tally, and maxReported those in one summary.
	maxFailures, maxReported = 1000, 100
	// failureBytes is the space for failures in one summary. Where space is short, they get 1/failurePart of it.
	failureBytes, failurePart = 8 << 10, 8
)

// failureCount is how often a series failed in the last minute.
type failureCount struct {
	traffic.Series
	minute uint64
}

// addFailure counts n calls of a series if they failed. It locks mu.
func (t *Tally) addFailure(now time.Time, s *traffic.Series, n uint64) {
	if n == 0 || s.Reporter == traffic.Passing || !s.Failed() {
		return
	}
	key, at := *s, sliceOf(now)
	key.Source = traffic.Party{Cluster: s.Source.Cluster, Namespace: s.Source.Namespace, App: s.Source.App}
	key.Destination, key.Route = traffic.Party{Cluster: s.Destination.Cluster, Version: s.Destination.Version}, ""
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures[key] == nil {
		if len(t.failures) >= maxFailures && !purge(t.failures, at) {
			return
		}
		t.failures[key] = &row{}
	}
	t.failures[key].add(at, &Count{Closed: n})
}

// recentFailures returns the failures of the minute up to the slice at, most frequent first. It needs mu.
func (t *Tally) recentFailures(at int64) (out []failureCount) {
	purge(t.failures, at)
	for key, r := range t.failures {
		_, minute := r.before(at, 0)
		out = append(out, failureCount{key, minute})
	}
	slices.SortFunc(out, func(a, b failureCount) int { return cmp.Compare(b.minute, a.minute) })
	return out
}

// visibleFailures returns the most frequent failures that a viewer may see and that fit.
func (m *Moment) visibleFailures(viewer mesh.ClusterName) (out []*observepb.Failure) {
	if len(m.Exporter.Observers) == 0 {
		return nil
	}
	room := failureBytes
	if m.Room > 0 {
		room = min(room, m.Room/failurePart)
	}
	for i := range m.failures {
		f := m.Exporter.visibleFailure(viewer, &m.failures[i])
		if f == nil {
			continue
		}
		room -= proto.Size(f) + 4
		if room < 0 || len(out) == maxReported {
			break
		}
		out = append(out, f)
	}
	return out
}

// visibleFailure returns what a viewer may see of a failure, or nil. A client's failure needs a grant for the traces of the
// client's namespace, which show the same calls. A server's failure needs a grant for its service.
func (e *Exporter) visibleFailure(viewer mesh.ClusterName, c *failureCount) *observepb.Failure {
	f := &observepb.Failure{
		Host: string(c.Service), Backend: string(c.Backend), Protocol: protocols[c.Protocol], Version: c.Destination.Version,
		Code: uint32(c.Code), Grpc: c.GRPC, Flags: c.Flags, Number: c.minute,
	}
	if c.Reporter == traffic.Source {
		if e.SeesCall(viewer, c.Source.Cluster, c.Destination.Cluster, c.Source.Namespace) != Whole {
			return nil
		}
		f.ByClient, f.Cluster, f.ClientNamespace, f.ClientApp = true, string(c.Destination.Cluster), c.Source.Namespace, c.Source.App
		return f
	}
	sightOf := func(host mesh.Host) sight {
		name, _, _ := mesh.ParseHost(host)
		return e.sees(viewer, name)
	}
	seen := sightOf(cmp.Or(c.Backend, c.Service))
	if seen < granted {
		return nil
	}
	if c.Backend != "" && sightOf(c.Service) == hidden {
		f.Host, f.Backend = f.Backend, ""
	}
	if seen >= open || c.Source.Cluster == viewer {
		f.Cluster = string(c.Source.Cluster)
	}
	if seen == named {
		f.ClientNamespace, f.ClientApp = c.Source.Namespace, c.Source.App
	}
	return f
}

// failures reads a summary's failures. The peer is always at the end that counted them.
func (r *reading) failures(d *observepb.Digest) {
	for _, f := range d.Failures[:min(len(d.Failures), maxReported)] {
		s := traffic.Series{
			Service: mesh.Host(f.Host), Backend: mesh.Host(f.Backend), Code: uint16(f.Code), GRPC: f.Grpc, Flags: f.Flags,
			Source:      traffic.Party{Cluster: r.peer.Name, Namespace: f.ClientNamespace, App: f.ClientApp},
			Destination: traffic.Party{Cluster: r.peer.Name, Version: f.Version},
		}
		other := mesh.ClusterName(f.Cluster)
		if other != "" && !r.peer.Member(other) {
			other = ""
		}
		if f.ByClient {
			s.Destination.Cluster = other
		} else {
			s.Reporter, s.Source.Cluster = traffic.Destination, other
		}
		for protocol, sent := range protocols {
			if sent == f.Protocol {
				s.Protocol = protocol
			}
		}
		if s.Validate() != nil || !s.Failed() || f.Code > math.MaxUint16 || f.Number > mostCalls {
			r.out.Dropped++
			continue
		}
		r.out.Failures = append(r.out.Failures, Row{s, traffic.Counts{Requests: f.Number}})
	}
}
