package jaegerapi

import (
	"fmt"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// traceDoc is a trace in Jaeger's JSON.
type traceDoc struct {
	ID        string                `json:"traceID"`
	Spans     []spanDoc             `json:"spans"`
	Processes map[string]processDoc `json:"processes"`
	Warnings  []string              `json:"warnings"`
}

type spanDoc struct {
	Trace      string      `json:"traceID"`
	ID         string      `json:"spanID"`
	Flags      int         `json:"flags"`
	Operation  string      `json:"operationName"`
	References []reference `json:"references"`
	Start      int64       `json:"startTime"` // microseconds since 1970
	Duration   int64       `json:"duration"`  // microseconds
	Tags       []tag       `json:"tags"`
	Logs       []struct{}  `json:"logs"`
	Process    string      `json:"processID"`
	Warnings   []string    `json:"warnings"`
}

type reference struct {
	Type  string `json:"refType"`
	Trace string `json:"traceID"`
	Span  string `json:"spanID"`
}

type tag struct {
	Key   string `json:"key"`
	Type  string `json:"type"`
	Value any    `json:"value"`
}

type processDoc struct {
	Service string `json:"serviceName"`
	Tags    []tag  `json:"tags"`
}

// docOf writes a trace that has spans.
func docOf(spans []traffic.Span, warnings []string) traceDoc {
	id := spans[0].Trace.String()
	out := traceDoc{ID: id, Processes: map[string]processDoc{}, Warnings: warnings}
	numbers := map[traffic.Party]string{}
	for i := range spans {
		s := &spans[i]
		self := *s.Self()
		self.Principal = "" // another cluster may leave it out
		if numbers[self] == "" {
			numbers[self] = fmt.Sprintf("p%d", len(numbers)+1)
			out.Processes[numbers[self]] = processDoc{s.Process(), []tag{
				text("k8s.cluster.name", string(self.Cluster)), text("k8s.namespace.name", self.Namespace), text("isthmus.workload", self.Workload), text("service.version", self.Version),
				text("hostname", self.Workload), // Kiali selects a workload's spans by this tag's prefix
			}}
		}
		doc := spanDoc{
			Trace: id, ID: s.ID.String(), Flags: 1, Operation: s.Name(), References: []reference{}, Start: s.Start.UnixMicro(), Duration: s.Took.Microseconds(),
			Tags: []tag{text("span.kind", s.Kind())}, Logs: []struct{}{}, Process: numbers[self],
		}
		if s.Parent != (traffic.SpanID{}) {
			doc.References = append(doc.References, reference{"CHILD_OF", id, s.Parent.String()})
		}
		for _, a := range s.Attributes() {
			doc.Tags = append(doc.Tags, text(a.Name, a.Value))
		}
		if name, _, ok := mesh.ParseHost(s.Service); ok { // Kiali selects a Service's spans by these, if its app has another name
			doc.Tags = append(doc.Tags, text("istio.destination_canonical_service", name.Name), text("istio.destination_namespace", name.Namespace))
		}
		if s.Failed() {
			doc.Tags = append(doc.Tags, tag{"error", "bool", true})
		}
		out.Spans = append(out.Spans, doc)
	}
	return out
}

func text(key, value string) tag { return tag{key, "string", value} }
