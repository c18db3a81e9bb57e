//go:build integration

package telemetry

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// own are metrics of a control plane: one member that comes and goes, and what it counts and measures.
type own struct {
	up       *prometheus.GaugeVec
	refused  *prometheus.CounterVec
	took     prometheus.Histogram
	registry *prometheus.Registry
}

func newOwn() *own {
	o := &own{
		up:      prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "isthmus_federation_member_up", Help: "1 if it answers."}, []string{"member"}),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "isthmus_xds_nacks_total"}, []string{"type"}),
		took:    prometheus.NewHistogram(prometheus.HistogramOpts{Name: "isthmus_xds_convergence_seconds", Buckets: []float64{.1, 1}}), registry: prometheus.NewRegistry(),
	}
	o.registry.MustRegister(o.up, o.refused, o.took)
	return o
}

func (o *own) gather(t testing.TB) []*dto.MetricFamily {
	t.Helper()
	all, err := o.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// What the control plane says of itself is found as if it had been scraped: beside calls, with a job and an instance, and gone when it is.
func TestPage(t *testing.T) {
	s, o, now := New(east), newOwn(), start
	o.refused.WithLabelValues("lds")
	for i := range 30 { // five minutes
		now = now.Add(Interval)
		o.up.WithLabelValues("west").Set(1)
		if i == 9 {
			o.up.WithLabelValues("north").Set(0)
		}
		if i == 19 {
			o.up.DeleteLabelValues("north")
		}
		o.refused.WithLabelValues("lds").Inc()
		o.took.Observe(.5)
		s.Note(now, o.gather(t))
	}
	s.Add(now, "east", call("web", "reviews", 200), took(20))
	for _, test := range []struct{ why, expression, want string }{
		{"labels are those of a scrape", `isthmus_federation_member_up`, `{__name__="isthmus_federation_member_up", instance="east", job="isthmus-controlplane", member="west"} => 1`},
		{"what has gone was there", `isthmus_federation_member_up{member="north"} offset 2m`, `{__name__="isthmus_federation_member_up", instance="east", job="isthmus-controlplane", member="north"} => 0`},
		{"and not before it came", `isthmus_federation_member_up{member="north"} offset 4m`, ``},
		{"counters grow", `sum by (type) (rate(isthmus_xds_nacks_total[1m]))`, `{type="lds"} => 0.1`},
		{"histograms have buckets", `histogram_quantile(0.5, sum by (le) (rate(isthmus_xds_convergence_seconds_bucket[1m])))`, `{} => 0.55`},
		{"and means", `isthmus_xds_convergence_seconds_sum / isthmus_xds_convergence_seconds_count`, `{instance="east", job="isthmus-controlplane"} => 0.5`},
		{"calls are beside them", `count by (__name__) ({__name__=~"istio_requests_total|isthmus_xds_nacks_total"}) == 1 and on () (vector(1))`,
			"{__name__=\"isthmus_xds_nacks_total\"} => 1\n{__name__=\"istio_requests_total\"} => 1"},
		{"and have no job", `count(istio_requests_total{job=""})`, `{} => 1`},
	} {
		if got := ask(t, s, now, test.expression); got != test.want {
			t.Errorf("%s: %s\ngot  %s\nwant %s", test.why, test.expression, got, test.want)
		}
	}
	if about := NewQueries(s, nil).Metrics()["isthmus_federation_member_up"]; about.Type != "gauge" || about.Help != "1 if it answers." {
		t.Errorf("it is described as %v", about)
	}
}

// An hour is kept, whatever there is: series that are gone are forgotten, those beyond the bound are refused and counted.
func TestPageBounds(t *testing.T) {
	s, now := New(east), start
	families := func(series int, value float64) []*dto.MetricFamily {
		f := &dto.MetricFamily{Name: new("isthmus_service_endpoints"), Type: dto.MetricType_GAUGE.Enum()}
		for i := range series {
			f.Metric = append(f.Metric, &dto.Metric{Gauge: &dto.Gauge{Value: &value}, Label: []*dto.LabelPair{{Name: new("service"), Value: new(fmt.Sprint("s", i))}}})
		}
		return []*dto.MetricFamily{f}
	}
	if refused := s.Note(now, families(maxLines/2+3, 1)); refused != 3 {
		t.Errorf("%d are refused, want 3", refused)
	}
	for i := range 500 {
		now = now.Add(Interval)
		s.Note(now, families(2000, float64(i)))
	}
	p := &s.page
	if len(p.lines) != 2000 || p.count["isthmus_service_endpoints"] != 2000 || p.kept > maxChanges+2000 {
		t.Errorf("%d lines, %v, %d changes", len(p.lines), p.count, p.kept)
	}
	if got := ask(t, s, now, `count(isthmus_service_endpoints == 499)`); got != "{} => 2000" {
		t.Error(got)
	}
	if got := ask(t, s, now, `count(isthmus_service_endpoints offset 30m == 319)`); got != "{} => 2000" {
		t.Error(got)
	}
	if got := ask(t, s, now, `isthmus_service_endpoints offset 70m`); got != "" {
		t.Error(got)
	}
}

// What it costs to note the page of a control plane with 10,000 services, and to keep an hour of it.
func BenchmarkNote(b *testing.B) {
	s, o, now := New(east), newOwn(), start
	for i := range 10_000 {
		for _, state := range []string{"ready", "unready"} {
			o.up.WithLabelValues(fmt.Sprintf("%s shop-%d/%s", state, i%100, strings.Repeat("x", i%20)+fmt.Sprint(i))).Set(1)
		}
	}
	all := o.gather(b)
	memory := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	before := memory()
	for b.Loop() {
		now = now.Add(Interval)
		s.Note(now, all)
	}
	b.ReportMetric(memory()-before, "MiB")
	runtime.KeepAlive(s)
	runtime.KeepAlive(all)
}
