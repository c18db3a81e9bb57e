package observability

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// remoteSpans is a federation in which west has one span of every trace and north does not respond.
type remoteSpans struct {
	Federation
	span traffic.Span
}

func (r remoteSpans) Trace(context.Context, traffic.TraceID, []mesh.ClusterName) (map[mesh.ClusterName]federation.TracePart, []mesh.ClusterName) {
	return map[mesh.ClusterName]federation.TracePart{"west": {Spans: []traffic.Span{r.span}}}, []mesh.ClusterName{"north"}
}

func TestTraceJoinsLocalAndRemoteSpans(t *testing.T) {
	stores, err := New(Config{Name: func() mesh.ClusterName { return "east" }, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	id := traffic.TraceID{1}
	local, remote := traffic.Span{Trace: id, ID: traffic.SpanID{1}, Start: time.Now()}, traffic.Span{Trace: id, ID: traffic.SpanID{2}, Start: time.Now()}
	stores.AddSpans(traffic.Party{Cluster: "east"}, []traffic.Span{local})
	whole := Traces{Local: stores.Traces, Federation: remoteSpans{span: remote}}.Get(t.Context(), id)
	if len(whole.Spans) != 2 || !slices.Equal(whole.Missing, []mesh.ClusterName{"north"}) {
		t.Errorf("got %+v, want both spans, and north as missing", whole)
	}
	if stores.LocalTap() != nil || stores.MeshTap(nil) != nil {
		t.Error("tap is offered although it was not allowed")
	}
}
