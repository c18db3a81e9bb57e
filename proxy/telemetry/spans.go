package telemetry

import (
	"os"
	"strings"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// spansOf is what is done with Envoy's spans, an encoded TracesData, before anybody is told; nil: nothing.
func spansOf(sides [2]*workloadpb.TelemetrySide) func(data []byte) []byte {
	if !sides[0].GetSilent() && !sides[1].GetSilent() && len(sides[0].GetTags())+len(sides[1].GetTags()) == 0 {
		return nil
	}
	var tags [2][]*commonpb.KeyValue
	for i, side := range sides {
		for _, t := range side.GetTags() {
			value := t.GetValue()
			if set, ok := os.LookupEnv(t.GetVariable()); ok && t.GetVariable() != "" {
				value = strings.ToValidUTF8(set, "?")
			}
			if value != "" {
				tags[i] = append(tags[i], attribute(traffic.OwnTag+t.GetName(), value))
			}
		}
	}
	return func(data []byte) []byte {
		var traces tracepb.TracesData
		if proto.Unmarshal(data, &traces) != nil {
			return data // a text that is none: the control plane reads the rest
		}
		for _, r := range traces.ResourceSpans {
			for _, s := range r.ScopeSpans {
				var kept []*tracepb.Span
				for _, span := range s.Spans {
					if side := sideOf(span); !sides[side].GetSilent() {
						span.Attributes = append(span.Attributes, tags[side]...)
						kept = append(kept, span)
					}
				}
				s.Spans = kept
			}
		}
		out, err := proto.Marshal(&traces)
		if err != nil {
			return data
		}
		return out
	}
}

// sideOf is the end of a call that a span is of.
func sideOf(span *tracepb.Span) traffic.Reporter {
	for _, a := range span.Attributes {
		if a.Key == traffic.SpanTag && strings.HasPrefix(a.Value.GetStringValue(), traffic.DestinationScope+" ") {
			return traffic.Destination
		}
	}
	return traffic.Source
}
