package app

import (
	"context"
	"fmt"
	"time"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/otlp"
	"isthmus.dev/isthmus/controlplane/trace"
	"isthmus.dev/isthmus/mesh/traffic"
)

// othersLate is how long other clusters may take to say what they have seen of a request.
const othersLate = 2 * time.Second

// seen takes the spans of a proxy whose workload is self.
func (cp *controlPlane) seen(self traffic.Party, spans []traffic.Span) {
	cp.traces.Add(self.Cluster, spans)
	if cp.collector != nil {
		cp.collector.Spans(self, spans)
	}
}

// logged takes the log records of a proxy whose workload is self.
func (cp *controlPlane) logged(self traffic.Party, data []byte) error {
	if cp.collector == nil {
		return nil
	}
	return cp.collector.Logs(self, data)
}

// checkCollector is the part of `isthmus check` about where traces and logs are sent on to.
func checkCollector(s *otlp.Sender) []*adminpb.Check {
	if s == nil {
		return nil
	}
	now := s.Status()
	check := &adminpb.Check{Id: "collector", Status: "ok", Message: fmt.Sprintf("exporting traces and logs to %s: %d sent", now.Endpoint, now.Sent)}
	if now.Lost > 0 {
		check.Message += fmt.Sprintf(", %d dropped", now.Lost)
	}
	if now.Err != nil {
		check.Status, check.Message = "warn", fmt.Sprintf("%s did not accept some traces and logs, %d dropped: %v", now.Endpoint, now.Lost, now.Err)
		check.Hint = "check the collector, its certificate and --otlp-endpoint; traffic is not affected, and 'isthmus trace list' still shows the traces"
	}
	return []*adminpb.Check{check}
}

// traces are the requests that this cluster's proxies had a part in, and what other clusters say of them.
type traces struct{ *controlPlane }

// Search gives those that match.
func (t traces) Search(q trace.Query) []trace.Summary { return t.controlPlane.traces.Search(q) }

// Spans are what this cluster's proxies have seen of one.
func (t traces) Spans(id traffic.TraceID) []traffic.Span { return t.controlPlane.traces.Get(id) }

// Get gives all that is known of one.
func (t traces) Get(ctx context.Context, id traffic.TraceID) trace.Whole {
	ctx, cancel := context.WithTimeout(ctx, othersLate)
	defer cancel()
	whole := trace.Whole{Spans: t.controlPlane.traces.Get(id)}
	parts, missing := t.peers.Trace(ctx, id, whole.Clusters())
	whole.Missing = missing
	for _, part := range parts {
		whole.Add(part.Spans, part.Hidden)
	}
	return whole
}
