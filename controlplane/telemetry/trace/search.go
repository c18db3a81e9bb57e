package trace

import (
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Query says which traces are looked for; what is zero does not matter.
type Query struct {
	// Service is the name or the host of one that was called, Namespace its.
	Service, Namespace string
	// Workload is one that called or was called.
	Workload string
	// Process is a [traffic.Span.Process] that has seen some of it. Operation is a span's name, and Tags are some of its attributes: all of it is
	// true of one span.
	Process   string
	Tags      map[string]string
	Operation string
	// Least and Most are how long the trace took.
	Least, Most time.Duration
	// Failed ones have a span with an error.
	Failed bool
	// After and Before are when it began.
	After, Before time.Time
	Limit         int
}

// Summary is a trace in short.
type Summary struct {
	ID traffic.TraceID
	// Root is the first span that is known.
	Root          traffic.Span
	Took          time.Duration
	Spans, Failed int
	Clusters      []mesh.ClusterName // in which its callers and servers are, sorted
	Processes     []string           // who has seen it, by [traffic.Span.Process]
}

// Summarize gives a trace in short. Its spans are sorted, and there is one.
func Summarize(spans []traffic.Span) Summary {
	out := Summary{ID: spans[0].Trace, Root: spans[0], Spans: len(spans), Clusters: clustersOf(spans)}
	end := spans[0].Start
	for i := range spans {
		s := &spans[i]
		if s.Series.Failed() {
			out.Failed++
		}
		if p := s.Process(); !slices.Contains(out.Processes, p) {
			out.Processes = append(out.Processes, p)
		}
		if e := s.Start.Add(s.Took); e.After(end) {
			end = e
		}
	}
	out.Took = end.Sub(spans[0].Start)
	return out
}

// clustersOf are those in which callers and servers of the spans are, sorted.
func clustersOf(spans []traffic.Span) []mesh.ClusterName {
	all := map[mesh.ClusterName]bool{}
	for i := range spans {
		all[spans[i].Source.Cluster], all[spans[i].Destination.Cluster] = true, true
	}
	delete(all, "")
	return slices.Sorted(maps.Keys(all))
}

// matches tells whether a trace is looked for.
func (q *Query) matches(s *Summary, spans []traffic.Span) bool {
	if s.Took < q.Least || q.Most > 0 && s.Took > q.Most || q.Failed && s.Failed == 0 ||
		s.Root.Start.Before(q.After) || !q.Before.IsZero() && s.Root.Start.After(q.Before) {
		return false
	}
	return slices.ContainsFunc(spans, func(s traffic.Span) bool {
		name, _, inMesh := mesh.ParseHost(s.Service)
		return (q.Service == "" || q.Service == string(s.Service) || inMesh && q.Service == name.Name) &&
			(q.Namespace == "" || inMesh && q.Namespace == name.Namespace) &&
			(q.Workload == "" || q.Workload == s.Source.Workload || q.Workload == s.Destination.Workload) &&
			(q.Operation == "" || q.Operation == s.Name()) && q.seenBy(s)
	})
}

// seenBy reports whether a span has the query's process and tags. A span about a call to or from another cluster also stands
// for its counterpart there, which this cluster does not store.
func (q *Query) seenBy(s traffic.Span) bool {
	if (q.Process == "" || q.Process == s.Process()) && q.tagged(&s) {
		return true
	}
	if peer := s.Peer().Cluster; peer == "" || peer == s.Self().Cluster {
		return false
	}
	if s.Reporter == traffic.Destination {
		s.Reporter = traffic.Source
	} else {
		s.Reporter = traffic.Destination
	}
	return q.Process == s.Process() && q.tagged(&s)
}

// clusterTag is Istio's tag for the cluster that reported a span. Kiali adds it to every search, with the value unnamedCluster
// if it does not know its cluster's name.
const clusterTag, unnamedCluster = "istio.cluster_id", "Kubernetes"

// tagged tells whether a span has all attributes that are asked for.
func (q *Query) tagged(s *traffic.Span) bool {
	if len(q.Tags) == 0 {
		return true
	}
	found := 0
	if cluster, asked := q.Tags[clusterTag]; asked && (cluster == string(s.Self().Cluster) || cluster == unnamedCluster) {
		found++
	}
	for _, a := range s.Attributes() {
		if value, asked := q.Tags[a.Name]; asked && value == a.Value && a.Name != clusterTag {
			found++
		}
	}
	return found == len(q.Tags)
}

// Search gives the newest traces that match, the newest first.
func (s *Store) Search(q Query) []Summary {
	var out []Summary
	for _, spans := range s.all() {
		Sort(spans)
		if summary := Summarize(spans); q.matches(&summary, spans) {
			out = append(out, summary)
		}
	}
	slices.SortFunc(out, func(a, b Summary) int { return b.Root.Start.Compare(a.Root.Start) })
	if q.Limit > 0 && len(out) > q.Limit {
		out = out[:q.Limit]
	}
	return out
}

// all are the spans of each trace.
func (s *Store) all() [][]traffic.Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([][]traffic.Span, 0, len(s.traces))
	for _, h := range s.traces {
		out = append(out, slices.Clone(h.spans))
	}
	return out
}
