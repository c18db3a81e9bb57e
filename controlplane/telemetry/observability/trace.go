package observability

import (
	"context"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/mesh/traffic"
)

// othersLate is how long other clusters may take to say what they have seen of a request.
const othersLate = 2 * time.Second

// Traces are the requests that this cluster's proxies had a part in, and what other clusters say of them.
type Traces struct {
	Local      *trace.Store
	Federation Federation
}

// Search gives those that match.
func (t Traces) Search(q trace.Query) []trace.Summary { return t.Local.Search(q) }

// Spans are what this cluster's proxies have seen of one.
func (t Traces) Spans(id traffic.TraceID) []traffic.Span { return t.Local.Get(id) }

// Get gives all that is known of one.
func (t Traces) Get(ctx context.Context, id traffic.TraceID) trace.Whole {
	ctx, cancel := context.WithTimeout(ctx, othersLate)
	defer cancel()
	whole := trace.Whole{Spans: t.Local.Get(id)}
	parts, missing := t.Federation.Trace(ctx, id, whole.Clusters())
	whole.Missing = missing
	for _, part := range parts {
		whole.Add(part.Spans, part.Hidden)
	}
	return whole
}
