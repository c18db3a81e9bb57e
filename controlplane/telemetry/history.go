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

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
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
	{denial.DryRunMetric, "reason,policy", func(c *traffic.Counts) *uint64 { return &c.WouldDeny }},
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
	start, probed := q.recordedSince(ctx, w.Self, now.Add(-d), end)
	if probed != nil && !IsPartial(probed) || end.Sub(start) < time.Second {
		return w, false, probed
	}
	scraped := start
	if start.After(now.Add(-d)) { // Prometheus's data begins within one probe of start
		scraped = start.Add(d / probes)
	}
	older, err := q.olderRows(ctx, w.Self, start, scraped, end)
	if err != nil && !IsPartial(err) {
		return w, false, err
	}
	if warning := cmp.Or(err, probed); warning != nil {
		w.Warning = warning.Error()
	}
	recent, self := w.Rows(), w.Self
	w.Span, w.Most, w.Heard = now.Sub(start), w.Most+len(older), map[mesh.ClusterName]time.Time{self: cmp.Or(w.Heard[self], now)}
	seconds := w.Span.Seconds()
	w.rows = func(yield func(*Row) bool) {
		for _, rows := range []func(func(*Row) bool){recent, slices.Values(older)} {
			for r := range rows {
				row := Row{From: r.From, Series: r.Series, Counts: r.Counts, PeakOpen: r.PeakOpen, PerSecond: float64(r.Ended()) / seconds}
				if row.From == self && !yield(&row) {
					return
				}
			}
		}
	}
	return w, true, nil
}

// probes is the number of steps in which recordedSince searches a window.
const probes = 100

// forEachSide joins an expression for the series of self's clients with one for those of its servers. The label "cluster"
// cannot select them, because many stores overwrite it.
func forEachSide(self mesh.ClusterName, expression func(selector string) string) string {
	side := func(r traffic.Reporter) string {
		return expression(fmt.Sprintf("{reporter=%[1]q,%[1]s_cluster=%[2]q}", r, self))
	}
	return "(" + side(traffic.Source) + ") or (" + side(traffic.Destination) + ")"
}

// increaseOf returns an expression for how much each series of a selector grew in the last d.
//
// PromQL's increase extrapolates, and omits the first value of a new series, which can be all that a rare client sent. It is
// used only for counters that restarted. A series without a sample at the start of the window began at 0 if it was absent
// while its job was scraped, which is checked at the offset scraped. Otherwise its first value may be the counter's whole
// life, and counts only if it is small.
func increaseOf(series string, d, scraped time.Duration) string {
	return strings.NewReplacer("LAST", "last_over_time("+series+"["+millis(d)+"])", "SERIES", series, "WINDOW", millis(d),
		"SCRAPED", millis(scraped)).Replace(`(LAST - (SERIES offset WINDOW` +
		` or 0 * (((LAST unless SERIES offset SCRAPED) and on (job) (up offset SCRAPED == 1))` +
		` unless on (job,instance) (up offset SCRAPED == 0))` +
		` or (min_over_time(SERIES[WINDOW]) > 1000) or 0 * LAST) >= 0` +
		` and resets(SERIES[WINDOW]) == 0) or increase(SERIES[WINDOW])`)
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) + "ms" }

// recordedSince returns the time after start from which Prometheus has traffic metrics, or end if it has none. Prometheus may
// retain less than a window, which must then not claim the whole time.
func (q *Queries) recordedSince(ctx context.Context, self mesh.ClusterName, start, end time.Time) (time.Time, error) {
	each := max(time.Second, (end.Sub(start) / probes).Truncate(time.Second))
	expression := "count(" + forEachSide(self, func(selector string) string {
		return fmt.Sprintf("present_over_time(%[1]s%[3]s[%[4]s]) or present_over_time(%[2]s%[3]s[%[4]s])",
			traffic.MetricRequests, traffic.MetricOpened, selector, millis(each))
	}) + ")"
	found, err := q.Older.Range(ctx, expression, end.Add(-end.Sub(start).Truncate(each)), end, each)
	if len(found) == 0 {
		return end, err
	}
	return slices.MaxFunc([]time.Time{start, time.UnixMilli(found[0].Floats[0].T).Add(-each)}, time.Time.Compare), err
}

// olderRows returns what the proxies of self counted from start to end. Prometheus had data at the time scraped.
// The rows are valid with a [PartialError].
func (q *Queries) olderRows(ctx context.Context, self mesh.ClusterName, start, scraped, end time.Time) ([]*Row, error) {
	vectors, warnings := make([]promql.Vector, len(historyMetrics)), make([]error, len(historyMetrics))
	var group errgroup.Group
	for i, m := range historyMetrics {
		group.Go(func() error {
			increase := forEachSide(self, func(selector string) string {
				return increaseOf(m.name+selector, end.Sub(start), max(end.Sub(scraped), time.Second))
			})
			// Several jobs or clusters may scrape the same counts, from control planes and from the proxies.
			by := endLabels + "," + m.labels
			expression := fmt.Sprintf("max by (%[1]s) (sum by (%[1]s,job,%[2]s) (%[3]s)) > 0", by, clusterLabel, increase)
			value, err := q.Older.Instant(ctx, expression, end)
			vectors[i], _ = value.(promql.Vector)
			if IsPartial(err) {
				warnings[i], err = err, nil
			}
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
	return rows, cmp.Or(warnings...)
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
