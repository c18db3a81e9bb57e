package telemetry

import (
	"slices"
	"strconv"

	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Metric describes one metric to people and programs.
type Metric struct {
	Name string
	Type string // as Prometheus has it: counter, gauge, histogram
	Help string
}

// Names of the metrics about the store itself.
const (
	metricUnnamed = "isthmus_telemetry_unnamed_total"
	metricRefused = "isthmus_telemetry_refused_total"
)

// kind is what a row counts. It has all metrics of a kind of which it has anything.
type kind int

const (
	ofRequests kind = iota
	ofAttempts
	ofConnections
	ofDenials
	ofDryRuns
	ofLosses
	kinds
)

// kindColumns are the first and the last column of each kind.
var kindColumns = [kinds][2]int{
	ofRequests: {colBuckets, colBeyond}, ofAttempts: {colAttempts, colAttempts}, ofConnections: {colOpened, colReceived}, ofLosses: {colUnnamed, colRefused},
	ofDenials: {colDenied, colDenied}, ofDryRuns: {colWouldDeny, colWouldDeny},
}

// kindsOf tells what a row with these counts has anything of.
func kindsOf(v *cells) (has [kinds]bool) {
	for kind, columns := range kindColumns {
		has[kind] = slices.ContainsFunc(v[columns[0]:columns[1]+1], func(n uint64) bool { return n != 0 })
	}
	return has
}

// metric is one name under which counts are shown. A value is the sum of neighbouring columns, from the metric's first.
type metric struct {
	name string
	of   kind
	unit float64 // what one counts as
	// first is the first column of all series, last that of each: one, or of a histogram's buckets, which have all that are shorter.
	first int
	parts []part
}

type part struct {
	last int
	le   string // a bucket's label; empty: none
}

var (
	// Metrics are all there are. A histogram is one of them.
	Metrics = []Metric{
		{traffic.MetricRequests, "counter", "HTTP and gRPC requests."},
		{traffic.MetricDuration, "histogram", "Duration of HTTP and gRPC requests, in milliseconds."},
		{traffic.MetricAttempts, "counter", "Request attempts at the client: one per request, plus one per retry."},
		{traffic.MetricOpened, "counter", "TCP connections opened."},
		{traffic.MetricClosed, "counter", "TCP connections closed."},
		{traffic.MetricSent, "counter", "Bytes sent to clients over TCP connections, counted at least every 30 s."},
		{traffic.MetricReceived, "counter", "Bytes received from clients over TCP connections, counted at least every 30 s."},
		{denial.Metric, "counter", denial.Help},
		{denial.DryRunMetric, "counter", denial.DryRunHelp},
		{metricUnnamed, "counter", "Metrics reports from proxies that were stored without workload and service labels because a cluster exceeded its series limit."},
		{metricRefused, "counter", "Metrics reports from proxies that were dropped because they were invalid or the store was full."},
	}
	metrics = []metric{
		{traffic.MetricRequests, ofRequests, 1, colBuckets, []part{{last: colBeyond}}},
		{traffic.MetricDuration + "_bucket", ofRequests, 1, colBuckets, buckets()},
		{traffic.MetricDuration + "_count", ofRequests, 1, colBuckets, []part{{last: colBeyond}}},
		{traffic.MetricDuration + "_sum", ofRequests, 1.0 / timeUnit, colTime, []part{{last: colTime}}},
		{traffic.MetricAttempts, ofAttempts, 1, colAttempts, []part{{last: colAttempts}}},
		{traffic.MetricOpened, ofConnections, 1, colOpened, []part{{last: colOpened}}},
		{traffic.MetricClosed, ofConnections, 1, colClosed, []part{{last: colClosed}}},
		{traffic.MetricSent, ofConnections, 1, colSent, []part{{last: colSent}}},
		{traffic.MetricReceived, ofConnections, 1, colReceived, []part{{last: colReceived}}},
		{denial.Metric, ofDenials, 1, colDenied, []part{{last: colDenied}}},
		{denial.DryRunMetric, ofDryRuns, 1, colWouldDeny, []part{{last: colWouldDeny}}},
		{metricUnnamed, ofLosses, 1, colUnnamed, []part{{last: colUnnamed}}},
		{metricRefused, ofLosses, 1, colRefused, []part{{last: colRefused}}},
	}
)

func buckets() (out []part) {
	for i, bound := range traffic.Bounds {
		out = append(out, part{colBuckets + i, strconv.FormatFloat(bound, 'f', -1, 64)})
	}
	return append(out, part{colBeyond, "+Inf"})
}
