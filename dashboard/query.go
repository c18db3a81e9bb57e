package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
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

// longSpans are the time ranges of charts beyond chartSpan.
var longSpans = []string{"6h", "24h", "168h", "720h"}

// chart is an expression about the calls that a selector (1) chooses, apart by a label (2), with rates over a window (3).
type chart struct{ name, expression string }

// allCalls is the rate of requests and TCP connections. It omits east-west gateways, which count the same connections again and
// know only the destination's cluster.
//
// Each selector is summed by itself, which takes little memory in a large mesh. An extra label keeps the sums apart in "or".
const allCalls = `max by (%[2]s) (sum by (%[2]s, reporter) (` +
	`sum by (%[2]s, reporter, response_code) (rate(istio_requests_total{%[1]s}[%[3]s]))` +
	` or sum by (%[2]s, reporter) (rate(istio_tcp_connections_closed_total{%[1]s,destination_workload_namespace!="unknown"}[%[3]s]))` +
	` or sum by (%[2]s, reporter, request_protocol)` +
	` (rate(istio_tcp_connections_closed_total{%[1]s,destination_workload_namespace="unknown",destination_cluster="unknown"}[%[3]s]))))`

// charts are those of a service and of a cluster: requests, and connections of TCP that have ended, as package traffic
// counts them (Ended, Failed). Both ends of a call count it: the one that has seen more is right, for a server that died has seen
// nothing, and callers in other clusters do not tell. How long it took only servers tell.
var charts = []chart{
	{"rate", allCalls},
	{"errors", `max by (%[2]s) (sum by (%[2]s, reporter) (` +
		`sum by (%[2]s, reporter, response_code) (rate(istio_requests_total{%[1]s,response_code=~"0|5.."}[%[3]s]))` +
		` or sum by (%[2]s, reporter, response_code) (rate(istio_requests_total{%[1]s,response_code!~"0|5..",grpc_response_status=~"2|4|12|13|14|15"}[%[3]s]))` +
		` or sum by (%[2]s, reporter) (rate(istio_tcp_connections_closed_total{%[1]s,response_flags=~".*(NR|NC|UH|UO|URX|UAEX).*"}[%[3]s]))))` +
		` or 0 * ` + allCalls},
	{"p50", `histogram_quantile(0.5, ` + latency + `)`},
	{"p99", `histogram_quantile(0.99, ` + latency + `)`},
	{deniedChart, `sum by (%[2]s) (rate(isthmus_denied_total{%[1]s}[%[3]s]))`},
	{bytesChart, `max by (%[2]s) (sum by (%[2]s, reporter) (rate(istio_tcp_sent_bytes_total{%[1]s}[%[3]s]))` +
		` + sum by (%[2]s, reporter) (rate(istio_tcp_received_bytes_total{%[1]s}[%[3]s])))`},
}

const (
	latency = `sum by (le, %[2]s) (rate(istio_request_duration_milliseconds_bucket{reporter="destination",%[1]s}[%[3]s]))`
	// These charts are shown only if they have data. East-west gateways relay all traffic as TCP, so a cluster has no bytesChart.
	deniedChart, bytesChart = "denied", "bytes"
)

// readCharts asks about the calls of the last hour, or of since: to a service, by the cluster that answered, or to a cluster, by that of
// the callers.
func readCharts(ctx context.Context, c clients, a ask) (any, error) {
	q := a.said()
	span, err := time.ParseDuration(cmp.Or(q.Get("since"), chartSpan.String()))
	if err != nil || span < time.Minute {
		return nil, status.Errorf(codes.InvalidArgument, "invalid time range %.40q: use a duration such as 24h", q.Get("since"))
	}
	selector, by := fmt.Sprintf(`destination_service_namespace=%q,destination_service_name=%q`, q.Get("namespace"), q.Get("name")), "destination_cluster"
	if cluster := q.Get("cluster"); cluster != "" {
		selector, by = fmt.Sprintf(`destination_cluster=%q`, cluster), "source_cluster"
	}
	if q.Has("all") {
		selector, by = `reporter!=""`, "destination_cluster"
	}
	// A rate covers at least its step, so that no call falls between two values.
	step := max(chartStep, (span / (chartSpan / chartStep)).Truncate(chartStep))
	window := model.Duration(max(time.Minute, step))
	var out view.Charts
	now := cmp.Or(a.then(), time.Now().Truncate(readEvery)) // one end for all charts, and for viewers who share responses
	if s, err := c.federation.Status(ctx, &adminpb.StatusRequest{}, adminrpc.Undated{}); err == nil && s.GetPrometheusUrl() != "" {
		out.Spans = longSpans
	}
	for _, one := range charts {
		if one.name == bytesChart && q.Get("cluster") != "" {
			continue
		}
		expression := fmt.Sprintf(one.expression, selector, by, window)
		if q.Has("all") {
			if one.name == deniedChart || one.name == bytesChart {
				continue
			}
			// The better reporter differs by cluster, so rates are summed afterwards. No series has the label "federation".
			if strings.Contains(one.expression, latency) {
				expression = fmt.Sprintf(one.expression, selector, "federation", window)
			}
			expression = `label_replace(sum(` + expression + `), "federation", "all", "", "")`
		}
		r, err := c.mesh.Query(ctx, &adminpb.QueryRequest{
			Expression: expression, EndUnixMs: now.UnixMilli(), SpanMs: span.Milliseconds(), StepMs: step.Milliseconds(),
		})
		if err != nil {
			return nil, err
		}
		out.Start, out.Step, out.End = r.GetStartUnixMs(), r.GetStepMs(), r.GetEndUnixMs()
		if one.name != deniedChart && one.name != bytesChart || len(r.GetSeries()) > 0 {
			out.Charts = append(out.Charts, view.ChartOf(one.name, expression, r, mostLines))
		}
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
	request := &adminpb.QueryRequest{Expression: q.Get("expression"), SpanMs: since.Milliseconds()}
	if q.Has("coarse") { // for sparklines
		request.StepMs = chartStep.Milliseconds()
	}
	r, err := c.mesh.Query(ctx, request)
	if err != nil {
		return nil, err
	}
	chart := view.ChartOf("query", request.GetExpression(), r, mostSeries)
	return view.Charts{Start: r.GetStartUnixMs(), Step: r.GetStepMs(), End: r.GetEndUnixMs(), Charts: []view.Chart{chart}}, nil
}

func readMetrics(ctx context.Context, c clients, _ ask) (any, error) {
	r, err := c.mesh.ListMetrics(ctx, &adminpb.ListMetricsRequest{}, adminrpc.Undated{})
	return view.MetricsOf(r), err
}
