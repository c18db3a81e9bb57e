package trace

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Whole is a trace with what other clusters say of it.
type Whole struct {
	Spans []traffic.Span // by the time when they began, by the clocks of those who saw them
	// Hidden are spans that others do not show.
	Hidden int
	// Missing are clusters that did not answer.
	Missing []mesh.ClusterName
}

// Clusters are those that the trace is known to have been in.
func (w *Whole) Clusters() []mesh.ClusterName { return clustersOf(w.Spans) }

// Add adds what another cluster says. What is there already is not changed by it.
func (w *Whole) Add(spans []traffic.Span, hidden int) {
	known := map[traffic.SpanID]bool{}
	for i := range w.Spans {
		known[w.Spans[i].ID] = true
	}
	for _, s := range spans {
		if !known[s.ID] {
			w.Spans = append(w.Spans, s)
		}
	}
	w.Hidden += hidden
	Sort(w.Spans)
	slices.Sort(w.Missing)
}
