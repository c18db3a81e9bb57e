package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/traffic"
)

// usualTraces are as many as fit on a screen.
const usualTraces = 20

// Traces are the requests that proxies have seen span by span.
type Traces interface {
	Search(trace.Query) []trace.Summary
	// Get asks the other clusters, too.
	Get(context.Context, traffic.TraceID) trace.Whole
}

var errNoTraces = status.Error(codes.Unimplemented, "this control plane does not store traces")

// ListTraces gives the newest traces that this cluster's proxies had a part in.
func (s *meshServer) ListTraces(_ context.Context, r *adminpb.ListTracesRequest) (*adminpb.ListTracesResponse, error) {
	if s.config.Telemetry.Traces == nil {
		return nil, errNoTraces
	}
	q := trace.Query{
		Service: r.GetService(), Namespace: r.GetNamespace(), Least: time.Duration(r.GetMinMs()) * time.Millisecond, Failed: r.GetFailed(), Limit: int(r.GetLimit()),
	}
	if q.Limit == 0 {
		q.Limit = usualTraces
	}
	now := time.Now()
	if ms := r.GetAtUnixMs(); ms != 0 {
		now = time.UnixMilli(ms)
		q.Before = now
	}
	if ms := r.GetSinceMs(); ms > 0 {
		q.After = now.Add(-time.Duration(ms) * time.Millisecond)
	}
	snapshot := s.config.State.Snapshot()
	settings := snapshot.Mesh.ProtocolSettings()
	out := &adminpb.ListTracesResponse{TracingOff: !settings.Tracer && settings.Traced == ""}
	if out.TracingOff && !settings.NoTracing {
		out.RootNamespace = snapshot.Root()
	}
	for _, t := range s.config.Telemetry.Traces.Search(q) {
		view := &adminpb.Trace{Id: t.ID.String(), Root: newSpan(&t.Root), TookNs: int64(t.Took), Spans: uint32(t.Spans), Failed: uint32(t.Failed)}
		for _, c := range t.Clusters {
			view.Clusters = append(view.Clusters, string(c))
		}
		out.Traces = append(out.Traces, view)
	}
	return out, nil
}

// GetTrace gives all that is known of a trace.
func (s *meshServer) GetTrace(ctx context.Context, r *adminpb.GetTraceRequest) (*adminpb.GetTraceResponse, error) {
	if s.config.Telemetry.Traces == nil {
		return nil, errNoTraces
	}
	id, err := traffic.ParseTraceID(r.GetId())
	if err != nil {
		return nil, hint.Code(status.Error(codes.InvalidArgument, err.Error()), "usage")
	}
	whole := s.config.Telemetry.Traces.Get(ctx, id)
	if len(whole.Spans) == 0 {
		err := hint.Code(status.Errorf(codes.NotFound, "trace %s not found", id), "not_found")
		return nil, hint.Wrap(err, "by default, only 1% of requests are traced, plus those with a sampled traceparent header; spans take a few seconds to arrive, and the oldest traces are dropped")
	}
	out := &adminpb.GetTraceResponse{Hidden: uint32(whole.Hidden)}
	for i := range whole.Spans {
		out.Spans = append(out.Spans, newSpan(&whole.Spans[i]))
	}
	for _, c := range whole.Missing {
		out.Missing = append(out.Missing, string(c))
	}
	return out, nil
}

func newSpan(s *traffic.Span) *adminpb.Span {
	self := s.Self()
	out := &adminpb.Span{
		Id: s.ID.String(), Cluster: string(self.Cluster), Namespace: self.Namespace, Workload: self.Workload, Name: s.Name(), Kind: s.Kind(),
		StartNs: s.Start.UnixNano(), TookNs: int64(s.Took), Failed: s.Failed(), Attributes: map[string]string{},
	}
	if s.Parent != (traffic.SpanID{}) {
		out.Parent = s.Parent.String()
	}
	for _, a := range s.Attributes() {
		out.Attributes[a.Name] = a.Value
	}
	return out
}
