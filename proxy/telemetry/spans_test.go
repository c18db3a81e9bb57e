package telemetry

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestSpansOf: spans get the tags of their side, with the values of this proxy's environment, and those of a silent side are left out.
func TestSpansOf(t *testing.T) {
	t.Setenv("ZONE", "eu-a")
	text := func(key, value string) *commonpb.KeyValue {
		return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
	}
	var spans []*tracepb.Span
	for _, scope := range []string{traffic.SourceScope, traffic.DestinationScope} {
		spans = append(spans, &tracepb.Span{Name: scope, Attributes: []*commonpb.KeyValue{text(traffic.SpanTag, scope+" reviews")}})
	}
	data, err := proto.Marshal(&tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{{ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}}}}})
	if err != nil {
		t.Fatal(err)
	}
	tags := []*workloadpb.SpanTag{{Name: "team", Value: "books"}, {Name: "zone", Variable: "ZONE", Value: "none"}, {Name: "rack", Variable: "NO_SUCH_VARIABLE", Value: "none"}, {Name: "unset", Variable: "NO_SUCH_VARIABLE"}}
	own := map[string]string{traffic.OwnTag + "team": "books", traffic.OwnTag + "zone": "eu-a", traffic.OwnTag + "rack": "none"}
	for _, test := range []struct {
		why   string
		sides [2]*workloadpb.TelemetrySide
		want  map[string]map[string]string
	}{
		{"the caller's have tags", [2]*workloadpb.TelemetrySide{traffic.Source: {Tags: tags}}, map[string]map[string]string{traffic.SourceScope: own, traffic.DestinationScope: {}}},
		{"the server's alone are told", [2]*workloadpb.TelemetrySide{traffic.Source: {Silent: true}, traffic.Destination: {Tags: tags}}, map[string]map[string]string{traffic.DestinationScope: own}},
	} {
		var out tracepb.TracesData
		if err := proto.Unmarshal(spansOf(test.sides)(data), &out); err != nil {
			t.Fatal(err)
		}
		got := map[string]map[string]string{}
		for _, s := range out.ResourceSpans[0].ScopeSpans[0].Spans {
			got[s.Name] = map[string]string{}
			for _, a := range s.Attributes[1:] {
				got[s.Name][a.Key] = a.Value.GetStringValue()
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.why, diff)
		}
	}
	if spansOf([2]*workloadpb.TelemetrySide{}) != nil {
		t.Error("spans are read where nothing is to be done with them")
	}
}
