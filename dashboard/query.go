package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/dashboard/view"
)

const (
	// chartSpan is how long ago charts of calls begin: the control plane keeps an hour.
	chartSpan = time.Hour
	chartStep = 30 * time.Second
	// mostLines are drawn in one chart: more nobody can tell apart.
	mostLines = 12
	// mostSeries are in the answer to a question, for its table.
	mostSeries = 200
)

// chart is an expression about the calls that a selector chooses, apart by a label.
type chart struct{ name, expression string }

// charts are those of a service and of a cluster: requests, and connections of TCP that have ended, as package traffic
// counts them (Ended, Failed). Both ends of a call count it: the one that has seen more is right, for a server that died has seen
// nothing, and callers in other clusters do not tell. How long it took only servers tell.
var charts = []chart{
	{"rate", `max by (%[2]s) (sum by (%[2]s, reporter) (rate(istio_requests_total{%[1]s}[1m]) or rate(istio_tcp_connections_closed_total{%[1]s}[1m])))`},
	{"errors", `max by (%[2]s) (sum by (%[2]s, reporter) (rate(istio_requests_total{%[1]s,response_code=~"0|5.."}[1m]) or rate(istio_requests_total{%[1]s,grpc_response_status=~"2|4|12|13|14|15"}[1m])` +
		` or rate(istio_tcp_connections_closed_total{%[1]s,response_flags=~".*(NR|NC|UH|UO|URX|UAEX).*"}[1m])))` +
		` or 0 * max by (%[2]s) (sum by (%[2]s, reporter) (rate(istio_requests_total{%[1]s}[1m]) or rate(istio_tcp_connections_closed_total{%[1]s}[1m])))`},
	{"p50", `histogram_quantile(0.5, sum by (le, %[2]s) (rate(istio_request_duration_milliseconds_bucket{reporter="destination",%[1]s}[1m])))`},
	{"p99", `histogram_quantile(0.99, sum by (le, %[2]s) (rate(istio_request_duration_milliseconds_bucket{reporter="destination",%[1]s}[1m])))`},
}

// readCharts asks about the calls of the last hour: to a service, by the cluster that answered, or to a cluster, by that of the callers.
func readCharts(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	selector, by := fmt.Sprintf(`destination_service_namespace=%q,destination_service_name=%q`, q.Get("namespace"), q.Get("name")), "destination_cluster"
	if cluster := q.Get("cluster"); cluster != "" {
		selector, by = fmt.Sprintf(`destination_cluster=%q`, cluster), "source_cluster"
	}
	end := a.end().Truncate(chartStep) // so that values stay where they are from one look to the next
	var out view.Charts
	for _, one := range charts {
		expression := fmt.Sprintf(one.expression, selector, by)
		r, err := c.mesh.Query(ctx, &admin.QueryRequest{Expression: expression, EndUnixMs: end.UnixMilli(), SpanMs: chartSpan.Milliseconds(), StepMs: chartStep.Milliseconds()})
		if err != nil {
			return nil, err
		}
		out.Start, out.Step = r.GetStartUnixMs(), r.GetStepMs()
		out.Charts = append(out.Charts, view.ChartOf(one.name, expression, r, mostLines))
	}
	return out, nil
}

// readQuery asks what a person has written: expression, and since, as "30m".
func readQuery(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	since, err := time.ParseDuration(cmp.Or(q.Get("since"), "1h"))
	if err != nil || since < 0 {
		return nil, status.Errorf(codes.InvalidArgument, "invalid time range %.40q: use a duration such as 30m", q.Get("since"))
	}
	expression := q.Get("expression")
	r, err := c.mesh.Query(ctx, &admin.QueryRequest{Expression: expression, EndUnixMs: a.end().UnixMilli(), SpanMs: since.Milliseconds()})
	if err != nil {
		return nil, err
	}
	return view.Charts{Start: r.GetStartUnixMs(), Step: r.GetStepMs(), Charts: []view.Chart{view.ChartOf("query", expression, r, mostSeries)}}, nil
}

func readMetrics(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.ListMetrics(ctx, &admin.ListMetricsRequest{})
	return view.MetricsOf(r), err
}
