//go:build integration

package deploy

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// ownPage is what a control plane tells of itself: controlplane/telemetry/selfmetrics compares it with what it really says.
const ownPage = "../controlplane/telemetry/selfmetrics/testdata/busy.prom"

// kubernetesPage has the metrics in alerts that only a control plane on Kubernetes, or a proxy, reports.
const kubernetesPage = `# TYPE isthmus_reconcile_failing_objects gauge
isthmus_reconcile_failing_objects{cluster="east",controller="gateways"} 0
# TYPE isthmus_agent_connected gauge
isthmus_agent_connected 1
`

// metrics are those of a control plane: what it has counted of calls, and its own.
type metrics struct {
	now    time.Time
	calls  *telemetry.Queries
	engine *promql.Engine
	own    []labels.Labels
	labels map[string]map[string]bool // by metric
}

func newMetrics(t *testing.T) *metrics {
	t.Helper()
	store, now, log := telemetry.New(func() mesh.ClusterName { return "east" }), time.Now(), slog.New(slog.DiscardHandler)
	for ago := 10 * time.Minute; ago > 0; ago -= 10 * time.Second {
		called(store, now.Add(-ago))
	}
	m := &metrics{now: now, calls: telemetry.NewQueries(store, log), labels: map[string]map[string]bool{}}
	m.engine = promql.NewEngine(promql.EngineOpts{Logger: log, MaxSamples: 1e6, Timeout: time.Minute})
	page, err := os.ReadFile(ownPage)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(page) + kubernetesPage) {
		if line[0] == '#' {
			continue
		}
		l, err := parser.NewParser(parser.Options{}).ParseMetric(line[:strings.LastIndexByte(line, ' ')])
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		m.own = append(m.own, l)
		m.know(l)
	}
	for _, sample := range m.vector(t, m.calls.Instant, `{__name__!=""}`) {
		m.know(sample.Metric)
	}
	return m
}

// called adds ten calls of each kind from east to west, as both ends count them: one is answered, the other fails.
func called(store *telemetry.Store, at time.Time) {
	for _, s := range []traffic.Series{{Protocol: mesh.HTTP, Code: 200}, {Protocol: mesh.GRPC, Code: 200, GRPC: "14"}, {Protocol: mesh.TCP}} {
		s.Source = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web"}
		s.Destination = traffic.Party{Cluster: "west", Namespace: "shop", Workload: "reviews", Version: "v1"}
		s.Service = "reviews.shop.svc.clusterset.local"
		for reporter, from := range []mesh.ClusterName{"east", "west"} {
			s.Reporter = traffic.Reporter(reporter)
			c := traffic.Counts{Opened: 1}
			if s.Protocol.IsHTTP() {
				c = traffic.Counts{Requests: 10, Milliseconds: 30}
				c.Buckets[2] = 10
			}
			store.Add(at, from, s, c)
		}
		if s.Protocol.IsHTTP() {
			s.Reporter, s.Code, s.GRPC = traffic.Source, 0, ""
			store.Add(at, "east", s, traffic.Counts{Attempts: 11})
			s.Reporter, s.Denial = traffic.Destination, denial.Cause{Reason: denial.Authorization, Policy: "shop/closed"}
			store.Add(at, "west", s, traffic.Counts{Denied: 5})
		} else {
			s.Reporter, s.Flags = traffic.Source, "UF,URX"
			store.Add(at, "east", s, traffic.Counts{Opened: 1, Closed: 1})
		}
	}
}

// know notes which labels a metric has.
func (m *metrics) know(l labels.Labels) {
	name := l.Get(model.MetricNameLabel)
	if m.labels[name] == nil {
		m.labels[name] = map[string]bool{}
	}
	l.Range(func(l labels.Label) { m.labels[name][l.Name] = true })
}

// check fails where an expression names a metric, or selects by a label, that there is not. It tells whether it is about
// calls; none is about them and the control plane itself.
func (m *metrics) check(t *testing.T, expression string, recorded map[string]bool) (calls bool) {
	t.Helper()
	parsed, err := parser.NewParser(parser.Options{}).ParseExpr(expression)
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	parser.Inspect(parsed, func(node parser.Node, _ []parser.Node) error {
		if s, ok := node.(*parser.VectorSelector); ok && !recorded[s.Name] {
			known := m.labels[s.Name]
			if known == nil {
				t.Errorf("there is no metric %s, only %q\n%s", s.Name, slices.Sorted(maps.Keys(m.labels)), expression)
			}
			for _, matcher := range s.LabelMatchers {
				if known != nil && !known[matcher.Name] {
					t.Errorf("%s has no label %s\n%s", s.Name, matcher.Name, expression)
				}
			}
			calls = !slices.ContainsFunc(m.own, func(l labels.Labels) bool { return l.Get(model.MetricNameLabel) == s.Name })
		}
		return nil
	})
	return calls
}

// ask answers from the control plane's store what is about calls.
func (m *metrics) ask(t *testing.T, expression string) promql.Vector {
	t.Helper()
	if m.check(t, expression, nil) {
		return m.vector(t, m.calls.Instant, expression)
	}
	return m.vector(t, func(ctx context.Context, _ time.Time, expression string, at time.Time) (*promql.Result, error) {
		query, err := m.engine.NewInstantQuery(ctx, &storage.MockQueryable{MockQuerier: m.querier()}, nil, expression, at)
		if err != nil {
			return nil, err
		}
		return query.Exec(ctx), nil
	}, expression)
}

func (m *metrics) vector(t *testing.T, ask func(ctx context.Context, now time.Time, expression string, at time.Time) (*promql.Result, error), expression string) promql.Vector {
	t.Helper()
	result, err := ask(t.Context(), m.now, expression, m.now)
	if err == nil {
		err = result.Err
	}
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	return result.Value.(promql.Vector)
}

// querier has the control plane's own series, which have been 1 for ten minutes.
func (m *metrics) querier() storage.Querier {
	var samples []chunks.Sample
	for ago := 10 * time.Minute; ago >= 0; ago -= 10 * time.Second {
		samples = append(samples, one(m.now.Add(-ago).UnixMilli()))
	}
	return &storage.MockQuerier{SelectMockFunction: func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		out := &found{next: -1}
		for _, l := range m.own {
			if !slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return !m.Matches(l.Get(m.Name)) }) {
				out.series = append(out.series, storage.NewListSeries(l, samples))
			}
		}
		return out
	}}
}

// found are the series that match.
type found struct {
	series []storage.Series
	next   int
}

func (f *found) Next() bool                      { f.next++; return f.next < len(f.series) }
func (f *found) At() storage.Series              { return f.series[f.next] }
func (*found) Err() error                        { return nil }
func (*found) Warnings() annotations.Annotations { return nil }

// one is a sample of 1 at a time in milliseconds.
type one int64

func (o one) T() int64                    { return int64(o) }
func (one) ST() int64                     { return 0 }
func (one) F() float64                    { return 1 }
func (one) H() *histogram.Histogram       { return nil }
func (one) FH() *histogram.FloatHistogram { return nil }
func (one) Type() chunkenc.ValueType      { return chunkenc.ValFloat }
func (o one) Copy() chunks.Sample         { return o }
