package observe

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/traffic"
)

// traceDoc is a trace in a list.
type traceDoc struct {
	TraceID    string    `json:"traceId"`
	Name       string    `json:"name"`
	Cluster    string    `json:"cluster"`
	Workload   string    `json:"workload"`
	StartTime  time.Time `json:"startTime"`
	DurationMs float64   `json:"durationMs"`
	Spans      uint32    `json:"spans"`
	Errors     uint32    `json:"errors"`
	Clusters   []string  `json:"clusters"`
}

// spanDoc is what one proxy saw of a request.
type spanDoc struct {
	SpanID     string            `json:"spanId"`
	ParentID   *string           `json:"parentId"`
	Cluster    string            `json:"cluster"`
	Workload   string            `json:"workload"`
	Name       string            `json:"name"`
	Kind       string            `json:"kind"`
	StartTime  time.Time         `json:"startTime"`
	DurationMs float64           `json:"durationMs"`
	Attributes map[string]string `json:"attributes"`
}

// wholeTraceDoc is all that is known of a trace.
type wholeTraceDoc struct {
	TraceID string    `json:"traceId"`
	Spans   []spanDoc `json:"spans"`
	Missing []string  `json:"missing"` // clusters that it went to, and that did not answer
	Hidden  uint32    `json:"hidden"`  // spans that other clusters do not show
}

func newTrace(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "trace", Short: "List and show distributed traces", Example: "  isthmus --context east trace list --error"}
	c.AddCommand(newTraceList(g), newTraceGet(g))
	return c
}

func newTraceList(g *command.Globals) *cobra.Command {
	var request adminpb.ListTracesRequest
	var least, since time.Duration
	c := &cobra.Command{
		Use:   "list",
		Short: "List recent traces that involve this cluster",
		Long: `Lists the most recent traces. Tracing is off until a Telemetry, a provider or a collector asks for
it. Proxies then sample 1% of requests, plus every request whose traceparent header is marked as
sampled. Applications must propagate traceparent, or each outgoing request starts a new trace.`,
		Example: `  isthmus --context east trace list --service reviews --min 100ms
  isthmus --context east trace list --error --since 5m`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if least < 0 || since < 0 {
				return exit.Usagef("--min and --since must not be negative")
			}
			request.Namespace, request.MinMs, request.SinceMs = g.Namespace, least.Milliseconds(), since.Milliseconds()
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Mesh.ListTraces(ctx, &request)
				if err != nil {
					return err
				}
				return printTraces(&g.Printer, r)
			})
		},
	}
	c.Flags().StringVar(&request.Service, "service", "", "show only traces with a request to this service name or host")
	c.Flags().DurationVar(&least, "min", 0, "show only traces that took at least this long")
	c.Flags().BoolVar(&request.Failed, "error", false, "show only traces with an error")
	c.Flags().DurationVar(&since, "since", 0, "show only traces newer than this duration (default: all stored traces)")
	c.Flags().Uint32Var(&request.Limit, "limit", 20, "maximum number of traces")
	return g.Dated(c)
}

func printTraces(p *terminal.Printer, r *adminpb.ListTracesResponse) error {
	docs := []traceDoc{}
	var names []string
	for _, t := range r.GetTraces() {
		root := t.GetRoot()
		docs = append(docs, traceDoc{
			TraceID: t.GetId(), Name: root.GetName(), Cluster: root.GetCluster(), Workload: root.GetWorkload(), StartTime: time.Unix(0, root.GetStartNs()).UTC(),
			DurationMs: float64(t.GetTookNs()) / 1e6, Spans: t.GetSpans(), Errors: t.GetFailed(), Clusters: append([]string{}, t.GetClusters()...),
		})
		names = append(names, t.GetId())
	}
	return p.Print(terminal.View{Doc: terminal.NewList("TraceList", docs), Names: names, Text: func(p *terminal.Printer) {
		grid := terminal.NewGrid("TRACE", "STARTED", "DURATION", "SPANS", "ERRORS", "FROM", "REQUEST", "CLUSTERS")
		for _, d := range docs {
			failed := terminal.Plain
			if d.Errors > 0 {
				failed = terminal.Red
			}
			grid.Cells(terminal.Cell{Text: d.TraceID}, terminal.Cell{Text: terminal.Ago(time.Since(d.StartTime).Seconds()) + " ago"}, terminal.Cell{Text: milliseconds(&d.DurationMs)},
				terminal.Cell{Text: fmt.Sprint(d.Spans)}, terminal.Cell{Text: fmt.Sprint(d.Errors), Color: failed}, terminal.Cell{Text: path(terminal.Optional(d.Cluster), terminal.Optional(d.Workload))},
				terminal.Cell{Text: d.Name}, terminal.Cell{Text: strings.Join(d.Clusters, ",")})
		}
		empty := "no traces"
		if object := traffic.TracingObject(r.GetRootNamespace()); object != "" {
			empty += fmt.Sprintf(": tracing is off in this cluster; to turn it on, which drains HTTP connections once:\n"+
				"  isthmus apply -f - <<< '%s'", object)
		} else if r.GetTracingOff() {
			empty += ": MeshSettings turns tracing off in this cluster; set enableTracing: true there"
		}
		grid.Print(p, empty)
	}})
}

func newTraceGet(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "get ID",
		Short: "Show the spans of one trace",
		Long: `Shows a trace as a tree of spans, with a timeline. TRIED lists the endpoints that the client's proxy
attempted.`,
		Example: "  isthmus --context east trace get 4bf92f3577b34da6a3ce929d0e0e4736",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Mesh.GetTrace(ctx, &adminpb.GetTraceRequest{Id: args[0]})
				if err != nil {
					return err
				}
				return printTrace(&g.Printer, args[0], r)
			})
		},
	}
}

func printTrace(p *terminal.Printer, id string, r *adminpb.GetTraceResponse) error {
	doc := wholeTraceDoc{TraceID: id, Spans: []spanDoc{}, Missing: append([]string{}, r.GetMissing()...), Hidden: r.GetHidden()}
	for _, s := range r.GetSpans() {
		doc.Spans = append(doc.Spans, spanDoc{
			SpanID: s.GetId(), ParentID: terminal.Optional(s.GetParent()), Cluster: s.GetCluster(), Workload: s.GetWorkload(), Name: s.GetName(), Kind: s.GetKind(),
			StartTime: time.Unix(0, s.GetStartNs()).UTC(), DurationMs: float64(s.GetTookNs()) / 1e6, Attributes: s.GetAttributes(),
		})
	}
	return p.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) { printSpans(p, r) }})
}

// barWidth is that of the bars, in characters.
const barWidth = 30

// printSpans prints a line a span, below its parent.
func printSpans(p *terminal.Printer, r *adminpb.GetTraceResponse) {
	spans := r.GetSpans()
	begin, end := spans[0].GetStartNs(), spans[0].GetStartNs()+1
	for _, s := range spans {
		begin, end = min(begin, s.GetStartNs()), max(end, s.GetStartNs()+s.GetTookNs())
	}
	grid := terminal.NewGrid("PROXY", "REQUEST", "STATUS", "START", "DURATION", "TIMELINE", "TRIED")
	for depth, s := range adminjson.Outline(spans, (*adminpb.Span).GetId, (*adminpb.Span).GetParent) {
		code, color := s.GetAttributes()["http.response.status_code"], terminal.Plain
		if flags := s.GetAttributes()["isthmus.response_flags"]; flags != "" {
			code = strings.TrimSpace(code + " " + flags)
		}
		if s.GetFailed() {
			color = terminal.Red
		}
		after, took := float64(s.GetStartNs()-begin)/1e6, float64(s.GetTookNs())/1e6
		grid.Cells(terminal.Cell{Text: branch(depth) + path(terminal.Optional(s.GetCluster()), terminal.Optional(s.GetWorkload()))}, terminal.Cell{Text: s.GetName()},
			terminal.Cell{Text: code, Color: color}, terminal.Cell{Text: milliseconds(&after)}, terminal.Cell{Text: milliseconds(&took)}, terminal.Cell{Text: bar(s, begin, end)}, terminal.Cell{Text: s.GetAttributes()["isthmus.tried"]})
	}
	grid.Print(p, "no spans")
	if n := r.GetHidden(); n > 0 {
		p.Printf("%d spans are hidden: they belong to other clusters' own requests\n", n)
	}
	if missing := r.GetMissing(); len(missing) > 0 {
		p.Printf("spans may be missing from clusters that did not respond: %s\n", strings.Join(missing, ", "))
	}
}

// branch stands before what is below something else.
func branch(depth int) string {
	if depth == 0 {
		return ""
	}
	return "└" + strings.Repeat("──", depth-1) + "─ "
}

// bar shows when a span was, between the beginning and the end of its trace.
func bar(s *adminpb.Span, begin, end int64) string {
	scale := func(ns int64) int { return int(float64(ns-begin) / float64(end-begin) * barWidth) }
	from := min(scale(s.GetStartNs()), barWidth-1)
	to := max(from+1, min(scale(s.GetStartNs()+s.GetTookNs()), barWidth))
	return strings.Repeat("·", from) + strings.Repeat("█", to-from) + strings.Repeat("·", barWidth-to)
}
