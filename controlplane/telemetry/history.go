package telemetry

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/internal/denial"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// endLabels identify the two ends of calls, and the service.
const endLabels = "reporter,request_protocol,destination_service,requested_service,route," +
	"source_cluster,source_workload_namespace,source_workload,source_app,source_principal," +
	"destination_cluster,destination_workload_namespace,destination_workload,destination_app,destination_principal"

// historyMetrics are what a window needs from Prometheus: each metric, its further labels, and its place in the counts.
var historyMetrics = []struct {
	name, labels string
	count        func(*traffic.Counts) *uint64 // nil: a bucket
}{
	{traffic.MetricRequests, "response_code,grpc_response_status,response_flags", func(c *traffic.Counts) *uint64 { return &c.Requests }},
	{traffic.MetricDuration + "_bucket", "le", nil},
	{traffic.MetricAttempts, "response_flags", func(c *traffic.Counts) *uint64 { return &c.Attempts }},
	{traffic.MetricOpened, "response_flags", func(c *traffic.Counts) *uint64 { return &c.Opened }},
	{traffic.MetricClosed, "response_flags", func(c *traffic.Counts) *uint64 { return &c.Closed }},
	{traffic.MetricSent, "response_flags", func(c *traffic.Counts) *uint64 { return &c.Sent }},
	{traffic.MetricReceived, "response_flags", func(c *traffic.Counts) *uint64 { return &c.Received }},
	{denial.Metric, "reason,policy", func(c *traffic.Counts) *uint64 { return &c.Denied }},
}

// History returns the last d before now, and takes the part that the store lacks from Prometheus. The window has only what this
// cluster's proxies counted, and its older counts are Prometheus's estimates. ok is false if the store has the whole window, if
// the window is about the present rate, or if no Prometheus has more.
func (q *Queries) History(ctx context.Context, now time.Time, d time.Duration) (w Window, ok bool, err error) {
	if q.Older == nil || d <= lately {
		return w, false, nil
	}
	w = q.store.Window(now, d)
	if d-w.Span <= coarser*step {
		return w, false, nil
	}
	end := now.Add(-w.Span)
	// The control plane labels its series with its cluster. A Prometheus that scrapes the proxies has no such label.
	selector := fmt.Sprintf("%s=~%q", clusterLabel, string(w.Self)+"|")
	start, err := q.recordedSince(ctx, selector, now.Add(-d), end)
	if err != nil || end.Sub(start) < time.Second {
		return w, false, err
	}
	older, err := q.olderRows(ctx, w.Self, selector, end.Sub(start), end)
	if err != nil {
		return w, false, err
	}
	recent, self := w.Rows(), w.Self
	w.Span, w.Most, w.Heard = now.Sub(start), w.Most+len(older), map[mesh.ClusterName]time.Time{self: cmp.Or(w.Heard[self], now)}
	seconds := w.Span.Seconds()
	w.rows = func(yield func(*Row) bool) {
		for _, rows := range []func(func(*Row) bool){recent, slices.Values(older)} {
			for r := range rows {
				row := Row{From: r.From, Series: r.Series, Counts: r.Counts, PerSecond: float64(r.Ended()) / seconds}
				if row.From == self && !yield(&row) {
					return
				}
			}
		}
	}
	return w, true, nil
}

// recordedSince returns the time after start from which Prometheus has traffic metrics, or end if it has none. Prometheus may
// retain less than a window, which must then not claim the whole time.
func (q *Queries) recordedSince(ctx context.Context, selector string, start, end time.Time) (time.Time, error) {
	const probes = 100
	each := max(time.Second, (end.Sub(start) / probes).Truncate(time.Second))
	expression := fmt.Sprintf("count(present_over_time(%[1]s{%[3]s}[%[4]dms]) or present_over_time(%[2]s{%[3]s}[%[4]dms]))",
		traffic.MetricRequests, traffic.MetricOpened, selector, each.Milliseconds())
	found, err := q.Older.Range(ctx, expression, end.Add(-end.Sub(start).Truncate(each)), end, each)
	if err != nil || len(found) == 0 {
		return end, err
	}
	return slices.MaxFunc([]time.Time{start, time.UnixMilli(found[0].Floats[0].T).Add(-each)}, time.Time.Compare), nil
}

// olderRows returns what the proxies of self counted in the time d before end.
func (q *Queries) olderRows(ctx context.Context, self mesh.ClusterName, selector string, d time.Duration, end time.Time) ([]*Row, error) {
	// increase extrapolates, and omits the first value of a new series, which can be all that a rare client sent. It is used only
	// for counters that restarted. Two jobs may scrape the same counts, from the control plane and from the proxies.
	const last = `last_over_time(%[2]s[%[3]dms])`
	const increase = `max by (%[1]s) (sum by (%[1]s,job) ((` + last + ` - (%[2]s offset %[3]dms or 0 * ` + last + `) >= 0` +
		` and resets(%[2]s[%[3]dms]) == 0) or increase(%[2]s[%[3]dms]))) > 0`
	vectors := make([]promql.Vector, len(historyMetrics))
	var group errgroup.Group
	for i, m := range historyMetrics {
		group.Go(func() error {
			value, err := q.Older.Instant(ctx, fmt.Sprintf(increase, endLabels+","+m.labels, m.name+"{"+selector+"}", d.Milliseconds()), end)
			vectors[i], _ = value.(promql.Vector)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	var rows []*Row
	bySeries := map[traffic.Series]*Row{}
	for i, m := range historyMetrics {
		for _, sample := range vectors[i] {
			series, ok := seriesOfLabels(sample.Metric, self)
			if !ok || !(sample.F < most) {
				continue
			}
			if bySeries[series] == nil {
				bySeries[series] = &Row{From: self, Series: series}
				rows = append(rows, bySeries[series])
			}
			counts, n := &bySeries[series].Counts, uint64(math.Round(sample.F))
			if m.count != nil {
				*m.count(counts) += n
			} else if bound, err := strconv.ParseFloat(sample.Metric.Get("le"), 64); err == nil {
				at, _ := slices.BinarySearch(traffic.Bounds[:], bound)
				counts.Buckets[at] = max(counts.Buckets[at], n)
			}
		}
	}
	for _, r := range rows { // Prometheus's buckets are cumulative
		var below uint64
		for i, n := range r.Buckets {
			r.Buckets[i], below = n-min(n, below), max(n, below)
		}
	}
	return rows, nil
}

// seriesOfLabels reverses [traffic.Series.Labels]. It reports false for a series that no proxy of self can have counted.
func seriesOfLabels(l labels.Labels, self mesh.ClusterName) (traffic.Series, bool) {
	party := func(side string) traffic.Party {
		return traffic.Party{
			Cluster: mesh.ClusterName(l.Get(side + "_cluster")), Namespace: l.Get(side + "_workload_namespace"), Workload: l.Get(side + "_workload"),
			App: l.Get(side + "_app"), Principal: strings.TrimPrefix(l.Get(side+"_principal"), "spiffe://"),
		}
	}
	s := traffic.Series{
		Source: party("source"), Destination: party("destination"), Service: mesh.Host(l.Get("destination_service")),
		Protocol: mesh.Protocol(l.Get("request_protocol")), GRPC: l.Get("grpc_response_status"), Flags: l.Get("response_flags"),
		Route: l.Get("route"), Denial: denial.Cause{Reason: denial.Reason(l.Get("reason")), Policy: l.Get("policy")},
	}
	if requested := l.Get("requested_service"); requested != "" {
		s.Service, s.Backend = mesh.Host(requested), s.Service
	}
	if code, err := strconv.ParseUint(l.Get("response_code"), 10, 16); err == nil {
		s.Code = uint16(code)
	}
	canonical(&s)
	reporter := s.Source.Cluster
	switch {
	case l.Get("reporter") == traffic.Destination.String():
		s.Reporter, reporter = traffic.Destination, s.Destination.Cluster
	case s.Protocol == mesh.TCP && s.Destination == traffic.Party{Cluster: self}: // only an east-west gateway knows no more than the cluster
		s.Reporter = traffic.Passing
	}
	return s, reporter == self && s.Validate() == nil
}
