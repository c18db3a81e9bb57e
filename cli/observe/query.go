package observe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// seriesDoc is what an expression gives for one set of labels.
type seriesDoc struct {
	Labels map[string]string `json:"labels"`
	Values []sampleDoc       `json:"values"`
}

// sampleDoc is a value at a time. Where there is none, there is no sampleDoc; null is what no number says, as 1/0.
type sampleDoc struct {
	Time  time.Time `json:"time"`
	Value *float64  `json:"value"`
}

type metricDoc struct {
	Name string `json:"name"`
	Type string `json:"type"`
	Help string `json:"help"`
}

func newObserveQuery(g *command.Globals) *cobra.Command {
	var since, step time.Duration
	c := &cobra.Command{
		Use:   "query [EXPRESSION]",
		Short: "Run a PromQL query over the past hour",
		Long: `Evaluates a PromQL expression over this cluster's request metrics (with Istio's names) and control
plane metrics. --since runs a range query: the table shows the minimum, last and maximum of each
series, and -o json shows every sample. Without an expression, the command lists the available
metrics.`,
		Example: `  isthmus --context east observe query 'sum by (destination_cluster) (rate(istio_requests_total[1m]))'
  isthmus --context east observe query isthmus_federation_round_trip_seconds --since 30m --step 1m`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if since < 0 || step < 0 {
				return exit.Usagef("--since and --step must not be negative")
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				if len(args) == 0 {
					return listMetrics(ctx, &g.Printer, cp)
				}
				r, err := cp.Mesh.Query(ctx, &adminpb.QueryRequest{Expression: args[0], SpanMs: since.Milliseconds(), StepMs: step.Milliseconds()})
				if err != nil {
					return err
				}
				return printSeries(&g.Printer, r)
			})
		},
	}
	c.Flags().DurationVar(&since, "since", 0, "run a range query from this long ago; 0 runs an instant query")
	c.Flags().DurationVar(&step, "step", 0, "interval between samples; 0 gives about 240 samples")
	return g.Dated(c)
}

func listMetrics(ctx context.Context, p *terminal.Printer, cp command.Client) error {
	r, err := cp.Mesh.ListMetrics(ctx, &adminpb.ListMetricsRequest{}, adminrpc.Undated{})
	if err != nil {
		return err
	}
	doc, grid := terminal.NewList("MetricList", []metricDoc{}), terminal.NewGrid("NAME", "TYPE", "DESCRIPTION")
	var names []string
	for _, m := range r.GetMetrics() {
		doc.Items, names = append(doc.Items, metricDoc{m.GetName(), m.GetType(), m.GetHelp()}), append(names, m.GetName())
		grid.Cells(terminal.Cell{Text: m.GetName()}, terminal.Cell{Text: m.GetType()}, terminal.Cell{Text: m.GetHelp()})
	}
	return p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { grid.Print(p, "no metrics yet") }})
}

func printSeries(p *terminal.Printer, r *adminpb.QueryResponse) error {
	for _, w := range r.GetWarnings() {
		p.Progressf("%s", terminal.Clean(w))
	}
	if r.GetRest() > 0 {
		p.Progressf("%d more series not shown; aggregate them, or use topk(20, …)", r.GetRest())
	}
	header := []string{"SERIES", "VALUE"}
	if r.GetStepMs() > 0 {
		header = []string{"SERIES", "MIN", "LAST", "MAX"}
	}
	doc, grid := terminal.NewList("SeriesList", []seriesDoc{}), terminal.NewGrid(header...)
	for _, s := range r.GetSeries() {
		one := seriesDoc{s.GetLabels(), []sampleDoc{}}
		if one.Labels == nil {
			one.Labels = map[string]string{}
		}
		known := slices.DeleteFunc(slices.Clone(s.GetValues()), math.IsNaN)
		for i, v := range s.GetValues() {
			if math.IsNaN(v) {
				continue
			}
			at := min(r.GetStartUnixMs()+int64(i)*r.GetStepMs(), cmp.Or(r.GetEndUnixMs(), math.MaxInt64))
			sample := sampleDoc{Time: time.UnixMilli(at).UTC()}
			if !math.IsInf(v, 0) {
				sample.Value = &v
			}
			one.Values = append(one.Values, sample)
		}
		doc.Items = append(doc.Items, one)
		cells := []terminal.Cell{{Text: seriesName(s.GetLabels())}}
		if len(known) == 0 {
			cells = append(cells, make([]terminal.Cell, len(header)-1)...)
		} else if r.GetStepMs() == 0 {
			cells = append(cells, number(known[0]))
		} else {
			cells = append(cells, number(slices.Min(known)), number(known[len(known)-1]), number(slices.Max(known)))
		}
		grid.Cells(cells...)
	}
	return p.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) {
		grid.Print(p, "no matching series; 'isthmus observe query' lists the available metrics")
	}})
}

// number prints six digits, or all of those before the decimal point.
func number(v float64) terminal.Cell {
	return terminal.Cell{Text: strconv.FormatFloat(v, 'g', min(17, max(6, len(fmt.Sprintf("%.0f", math.Abs(v))))), 64)}
}

// seriesName writes labels as PromQL does.
func seriesName(labels map[string]string) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name != "__name__" {
			out = append(out, fmt.Sprintf("%s=%q", name, labels[name]))
		}
	}
	return labels["__name__"] + "{" + strings.Join(out, ", ") + "}"
}
