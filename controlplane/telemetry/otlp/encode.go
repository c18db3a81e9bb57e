package otlp

import (
	"fmt"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh/traffic"
)

// resourceOf says whose signals they are (https://opentelemetry.io/docs/specs/semconv/resource/).
func resourceOf(self traffic.Party, service string) *resourcepb.Resource {
	return &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
		text("service.name", service), text("service.version", self.Version), text("k8s.cluster.name", string(self.Cluster)),
		text("k8s.namespace.name", self.Namespace), text("isthmus.workload", self.Workload),
	}}
}

func text(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
}

// encodeSpans gives a TracesData. All spans are of self's proxy.
func encodeSpans(self traffic.Party, spans []traffic.Span) []byte {
	scope := &tracepb.ScopeSpans{Scope: &commonpb.InstrumentationScope{Name: "isthmus"}}
	for i := range spans {
		s := &spans[i]
		out := &tracepb.Span{
			TraceId: s.Trace[:], SpanId: s.ID[:], Name: s.Name(), Kind: tracepb.Span_SPAN_KIND_CLIENT,
			StartTimeUnixNano: uint64(s.Start.UnixNano()), EndTimeUnixNano: uint64(s.Start.Add(s.Took).UnixNano()), Status: &tracepb.Status{},
		}
		if s.Reporter == traffic.Destination {
			out.Kind = tracepb.Span_SPAN_KIND_SERVER
		}
		if s.Parent != (traffic.SpanID{}) {
			out.ParentSpanId = s.Parent[:]
		}
		if s.Failed() {
			out.Status.Code = tracepb.Status_STATUS_CODE_ERROR
		}
		for _, a := range s.Attributes() {
			out.Attributes = append(out.Attributes, text(a.Name, a.Value))
		}
		scope.Spans = append(scope.Spans, out)
	}
	data, err := proto.Marshal(&tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{Resource: resourceOf(self, spans[0].Process()), ScopeSpans: []*tracepb.ScopeSpans{scope}}}})
	if err != nil {
		panic(fmt.Sprintf("otlp: %v", err)) // texts of a span are UTF-8
	}
	return data
}

// ownLogs puts self in the place of whoever an encoded LogsData says that it is of, and counts its records.
func ownLogs(self traffic.Party, data []byte) ([]byte, int, error) {
	var all logspb.LogsData
	if err := proto.Unmarshal(data, &all); err != nil {
		return nil, 0, fmt.Errorf("read log records: %w", err)
	}
	n, span := 0, traffic.Span{Series: traffic.Series{Source: self}}
	for _, r := range all.ResourceLogs {
		r.Resource = resourceOf(self, span.Process())
		for _, scope := range r.ScopeLogs {
			n += len(scope.LogRecords)
		}
	}
	data, err := proto.Marshal(&all)
	return data, n, err
}
