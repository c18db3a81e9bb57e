package trace

import (
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Read reads the spans that a proxy's agent has passed on. Self is whose proxy it is: the spans do not say. Refused are those that make no
// sense, and why says it of the last of them.
func Read(self traffic.Party, data []byte) (spans []traffic.Span, refused int, why error) {
	var all workloadpb.Spans
	if err := proto.Unmarshal(data, &all); err != nil {
		return nil, 0, fmt.Errorf("read spans: %w", err)
	}
	for _, r := range all.Resources {
		for _, scope := range r.Scopes {
			for _, s := range scope.Spans {
				if !slices.ContainsFunc(s.Attributes, func(a *workloadpb.Spans_Attribute) bool { return string(a.GetKey()) == traffic.SpanTag }) {
					continue // of a request that Envoy makes for itself, such as a copy
				}
				span, err := read(self, s)
				if err != nil {
					refused, why = refused+1, err
					continue
				}
				spans = append(spans, span)
			}
		}
	}
	return spans, refused, why
}

func read(self traffic.Party, s *workloadpb.Spans_Span) (traffic.Span, error) {
	var out traffic.Span
	if len(s.Trace) != len(out.Trace) || len(s.Id) != len(out.ID) || len(s.Parent) > len(out.Parent) || s.StartNs > math.MaxInt64 || s.EndNs > math.MaxInt64 {
		return out, fmt.Errorf("invalid span %.20x in trace %.40x, from %d to %d", s.Id, s.Trace, s.StartNs, s.EndNs)
	}
	copy(out.Trace[:], s.Trace)
	copy(out.ID[:], s.Id)
	copy(out.Parent[:], s.Parent)
	out.Start = time.Unix(0, int64(s.StartNs))
	out.Took = max(0, time.Duration(int64(s.EndNs)-int64(s.StartNs))) // a clock may have been set
	tags := make(map[string]string, len(s.Attributes))
	for _, a := range s.Attributes {
		tags[string(a.GetKey())] = string(a.GetValue().GetText())
	}
	return traffic.ReadSpan(self, out, tags)
}
