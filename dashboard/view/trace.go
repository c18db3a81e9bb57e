package view

import (
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Traces are requests that were followed from proxy to proxy.
type Traces struct {
	Items []Trace `json:"items"`
	// Off is set if no proxy has a tracer. Telemetry is then the object that adds one, unless MeshSettings turns tracing off.
	Off       bool   `json:"off,omitempty"`
	Telemetry string `json:"telemetry,omitempty"`
}

// Trace is one of them.
type Trace struct {
	ID       string    `json:"id"`
	Began    time.Time `json:"began"`
	TookMs   float64   `json:"tookMs"`
	Request  string    `json:"request"`
	Path     string    `json:"path"`
	From     string    `json:"from"` // CLUSTER/WORKLOAD
	Spans    uint32    `json:"spans"`
	Failed   uint32    `json:"failed"`
	Clusters []string  `json:"clusters"`
}

// TracesOf has the newest first.
func TracesOf(r *adminpb.ListTracesResponse) Traces {
	out := Traces{Items: []Trace{}, Off: r.GetTracingOff(), Telemetry: traffic.TracingObject(r.GetRootNamespace())}
	for _, t := range r.GetTraces() {
		root := t.GetRoot()
		out.Items = append(out.Items, Trace{
			t.GetId(), time.Unix(0, root.GetStartNs()).UTC(), float64(t.GetTookNs()) / 1e6, root.GetName(), root.GetAttributes()["url.path"],
			root.GetCluster() + "/" + root.GetWorkload(), t.GetSpans(), t.GetFailed(), append([]string{}, t.GetClusters()...),
		})
	}
	return out
}

// Path is what all proxies have seen of one request.
type Path struct {
	Spans []Span `json:"spans"` // each below the one that led to it
	// Missing are clusters that did not answer, Hidden spans that others do not show.
	Missing []string `json:"missing"`
	Hidden  uint32   `json:"hidden"`
}

// Span is what one proxy saw.
type Span struct {
	ID         string            `json:"id"`
	Depth      int               `json:"depth"`
	Proxy      string            `json:"proxy"` // CLUSTER/WORKLOAD
	Name       string            `json:"name"`
	AfterMs    float64           `json:"afterMs"` // the beginning of all
	TookMs     float64           `json:"tookMs"`
	Failed     bool              `json:"failed"`
	Attributes map[string]string `json:"attributes"`
}

// PathOf is nil if nobody has seen anything.
func PathOf(r *adminpb.GetTraceResponse) *Path {
	if len(r.GetSpans()) == 0 {
		return nil
	}
	begin := r.GetSpans()[0].GetStartNs()
	for _, s := range r.GetSpans() {
		begin = min(begin, s.GetStartNs())
	}
	out := &Path{Missing: append([]string{}, r.GetMissing()...), Hidden: r.GetHidden()}
	for depth, s := range adminjson.Outline(r.GetSpans(), (*adminpb.Span).GetId, (*adminpb.Span).GetParent) {
		out.Spans = append(out.Spans, Span{
			s.GetId(), depth, s.GetCluster() + "/" + s.GetWorkload(), s.GetName(), float64(s.GetStartNs()-begin) / 1e6, float64(s.GetTookNs()) / 1e6, s.GetFailed(), s.GetAttributes(),
		})
	}
	return out
}
