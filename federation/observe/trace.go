package observe

import (
	"slices"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// maxSpans is how many one cluster tells of a trace.
const maxSpans = 1000

// Trace is what a viewer is told of a trace, whose spans are this cluster's.
func (e *Exporter) Trace(viewer mesh.ClusterName, spans []traffic.Span) *observepb.TracesResponse {
	out := &observepb.TracesResponse{}
	for i := range spans {
		if s, ok := e.shown(viewer, &spans[i]); ok && len(out.Spans) < maxSpans {
			out.Spans = append(out.Spans, NewSpan(&s))
		} else {
			out.Hidden++
		}
	}
	return out
}

// shown is what a viewer sees of a span. It is the one place that decides it: of calls that its own workloads have made or got, names, times
// and codes; by an ObserverGrant that includes traces, all of those of its namespaces.
func (e *Exporter) shown(viewer mesh.ClusterName, s *traffic.Span) (traffic.Span, bool) {
	namespace := s.Self().Namespace
	if slices.ContainsFunc(e.Observers, func(o *mesh.Observers) bool { return o.Traces && o.See(viewer, namespace) }) {
		return *s, true
	}
	if s.Peer().Cluster != viewer {
		return traffic.Span{}, false
	}
	out := traffic.Span{Trace: s.Trace, ID: s.ID, Parent: s.Parent, Series: s.Series, Start: s.Start, Took: s.Took, Method: s.Method}
	out.Source.Principal, out.Destination.Principal = "", ""
	return out, true
}

// ReadTrace is what another cluster has told of a trace. What is said of proxies that are not its own is dropped.
func ReadTrace(from mesh.ClusterName, trace traffic.TraceID, r *observepb.TracesResponse) (spans []traffic.Span, hidden, dropped int) {
	known := map[traffic.SpanID]bool{}
	for _, told := range r.GetSpans() {
		s, err := ReadSpan(trace, told)
		if err != nil || s.Self().Cluster != from || known[s.ID] || len(spans) == maxSpans {
			dropped++
			continue
		}
		known[s.ID] = true
		spans = append(spans, s)
	}
	return spans, int(r.GetHidden()), dropped
}
