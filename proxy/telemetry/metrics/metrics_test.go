package metrics

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var self = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1", Principal: "east.mesh.example.com/ns/shop/sa/web"}

// envoy is one metric as Envoy sends it.
func envoy(m *metricspb.Metric) []*metricspb.ResourceMetrics {
	return []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{m}}}}}
}

func tags(service string) []*commonpb.KeyValue {
	text := func(k, v string) *commonpb.KeyValue {
		return &commonpb.KeyValue{Key: k, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: v}}}
	}
	return []*commonpb.KeyValue{text(traffic.TagService, service), text(traffic.TagPeer, "west/shop/reviews-v2/reviews/v2"), text(traffic.TagCode, "200")}
}

// durations3 are three requests of 1 to 5 ms.
func durations3() *metricspb.Metric {
	p := &metricspb.HistogramDataPoint{
		Attributes: tags("http/reviews.shop.svc.cluster.local"), Count: 3, Sum: new(float64), ExplicitBounds: traffic.Bounds[:], BucketCounts: make([]uint64, len(traffic.Bounds)+1),
	}
	*p.Sum, p.BucketCounts[2] = 9, 3
	return &metricspb.Metric{Name: "traffic.source.requests", Data: &metricspb.Metric_Histogram{Histogram: &metricspb.Histogram{
		AggregationTemporality: delta, DataPoints: []*metricspb.HistogramDataPoint{p},
	}}}
}

func counter(name string, n int64) *metricspb.Metric {
	return &metricspb.Metric{Name: name, Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
		AggregationTemporality: delta, IsMonotonic: true,
		DataPoints: []*metricspb.NumberDataPoint{{Attributes: tags("tcp/ledger.shop.svc.cluster.local"), Value: &metricspb.NumberDataPoint_AsInt{AsInt: n}}},
	}}}
}

func TestRead(t *testing.T) {
	three := traffic.Counts{Requests: 3, Milliseconds: 9}
	three.Buckets[2] = 3
	histogram := func(change func(*metricspb.Histogram, *metricspb.HistogramDataPoint)) *metricspb.Metric {
		m := durations3()
		change(m.GetHistogram(), m.GetHistogram().DataPoints[0])
		return m
	}
	for _, test := range []struct {
		why    string
		metric *metricspb.Metric
		want   traffic.Counts // none: it is refused
	}{
		{"three requests", durations3(), three},
		{"attempts", counter("traffic.source.attempts", 4), traffic.Counts{Attempts: 4}},
		{"connections", counter("traffic.destination.opened", 2), traffic.Counts{Opened: 2}},
		{"bytes", counter("traffic.destination.sent", 1<<40), traffic.Counts{Sent: 1 << 40}},
		{"a statistic of Envoy's own", counter("cluster.upstream_rq_total", 4), traffic.Counts{}},
		{"a measure of a later release", counter("traffic.source.headers", 4), traffic.Counts{}},
		{"fewer than before", counter("traffic.source.attempts", -4), traffic.Counts{}},
		{"a total, which would be added again each time", histogram(func(h *metricspb.Histogram, _ *metricspb.HistogramDataPoint) { h.AggregationTemporality++ }), traffic.Counts{}},
		{"bucket bounds", histogram(func(_ *metricspb.Histogram, p *metricspb.HistogramDataPoint) { p.ExplicitBounds = []float64{1, 2} }), traffic.Counts{}},
		{"half of the buckets", histogram(func(_ *metricspb.Histogram, p *metricspb.HistogramDataPoint) { p.BucketCounts = p.BucketCounts[:10] }), traffic.Counts{}},
		{"another sum than its buckets", histogram(func(_ *metricspb.Histogram, p *metricspb.HistogramDataPoint) { p.Count++ }), traffic.Counts{}},
		{"no time at all", histogram(func(_ *metricspb.Histogram, p *metricspb.HistogramDataPoint) { *p.Sum = math.NaN() }), traffic.Counts{}},
	} {
		moved, refused, why := Read(self, envoy(test.metric))
		taken := test.want != traffic.Counts{}
		switch {
		case !taken && (len(moved) != 0 || refused != 1 || why == nil):
			t.Errorf("%s: got %+v, want it refused", test.why, moved)
		case taken && (len(moved) != 1 || refused != 0 || moved[0].Counts != test.want):
			t.Errorf("%s: got %+v, refused %d: %v, want %+v", test.why, moved, refused, why, test.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, m := range []*metricspb.Metric{durations3(), counter("traffic.destination.closed", 1)} {
		text, err := proto.Marshal(&collectorpb.ExportMetricsServiceRequest{ResourceMetrics: envoy(m)})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var r collectorpb.ExportMetricsServiceRequest
		if proto.Unmarshal(text, &r) != nil {
			return
		}
		moved, _, _ := Read(self, r.ResourceMetrics)
		totals := NewTotals()
		totals.Add(time.Time{}, moved)
		var page strings.Builder
		if err := Write(&page, totals.Families()); err != nil {
			t.Fatal(err)
		}
		for i := range moved {
			if err := moved[i].Series.Validate(); err != nil {
				t.Fatalf("%+v: %v", moved[i], err)
			}
		}
	})
}

// call is a call of service n that took 1 to 5 ms.
func call(side traffic.Reporter, n int) Moved {
	m := Moved{Series: traffic.Series{Reporter: side, Protocol: mesh.HTTP, Code: 200, Service: mesh.Host(fmt.Sprintf("s%d.shop.svc.cluster.local", n))}}
	m.Requests, m.Milliseconds, m.Buckets[2] = 1, 3, 1
	return m
}

// TestTotalsBounded: callers from everywhere displace each other, and nothing that the own application calls.
func TestTotalsBounded(t *testing.T) {
	totals := NewTotals()
	totals.Add(time.Time{}, []Moved{call(traffic.Source, 0), call(traffic.Destination, 0), call(traffic.Destination, 1)})
	for i := range 2 * MaxSeries {
		totals.Add(time.Time{}, []Moved{call(traffic.Destination, i+2), call(traffic.Destination, 1)})
	}
	left := map[mesh.Host]uint64{}
	for m := range totals.All() {
		left[mesh.Host(m.Reporter.String())+"/"+m.Service] = m.Requests
	}
	if totals.Len() != MaxSeries+1 || totals.Evicted != MaxSeries+2 {
		t.Errorf("%d series after %d evictions, want %d after %d", totals.Len(), totals.Evicted, MaxSeries+1, MaxSeries+2)
	}
	for name, want := range map[mesh.Host]uint64{"source/s0.shop.svc.cluster.local": 1, "destination/s0.shop.svc.cluster.local": 0, "destination/s1.shop.svc.cluster.local": 2*MaxSeries + 1} {
		if left[name] != want {
			t.Errorf("%s has %d requests, want %d", name, left[name], want)
		}
	}
}

func TestPage(t *testing.T) {
	totals := NewTotals()
	moved, _, _ := Read(self, envoy(durations3()))
	totals.Add(time.Time{}, moved)
	moved, _, _ = Read(self, envoy(counter("traffic.source.opened", 2)))
	totals.Add(time.Time{}, moved)
	var page strings.Builder
	if err := Write(&page, append(totals.Families(), Gauge("isthmus_agent_connected", "Connected.", 1), Counter("isthmus_agent_lost_total", "Lost.", 0))); err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(page.String()) {
		if strings.HasPrefix(line, "#") || strings.Contains(line, `le="`) && !strings.Contains(line, `le="5"`) && !strings.Contains(line, `le="1"`) {
			continue
		}
		got = append(got, line[:strings.IndexAny(line, "{ ")]+line[strings.LastIndexByte(line, ' '):])
	}
	want := []string{
		"istio_requests_total 3\n", "istio_request_duration_milliseconds_bucket 0\n", "istio_request_duration_milliseconds_bucket 3\n",
		"istio_request_duration_milliseconds_sum 9\n", "istio_request_duration_milliseconds_count 3\n", "istio_tcp_connections_opened_total 2\n",
		"isthmus_agent_connected 1\n", "isthmus_agent_lost_total 0\n",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s\n%s", diff, page.String())
	}
	if !strings.Contains(page.String(), `destination_workload="reviews-v2"`) || !strings.Contains(page.String(), `source_workload="web-v1"`) {
		t.Errorf("labels are missing:\n%s", page.String())
	}
	problems, err := promlint.New(strings.NewReader(page.String())).Lint()
	if err != nil || slices.ContainsFunc(problems, func(p promlint.Problem) bool { return strings.HasPrefix(p.Metric, "isthmus_") }) {
		t.Errorf("promtool would not like it: %v, %v", problems, err)
	}
}

func TestQueue(t *testing.T) {
	var q Queue
	start := time.Unix(1000, 0)
	if q.Next() != nil {
		t.Error("something to tell before anything moved")
	}
	q.Add(start, []Moved{call(traffic.Source, 0)})
	first := q.Next()
	q.Add(start.Add(2*time.Second), []Moved{call(traffic.Source, 0), call(traffic.Source, 1)})
	q.Add(start.Add(4*time.Second), []Moved{call(traffic.Source, 0)})
	if again := q.Next(); again != first || len(again.Moved) != 1 || again.Moved[0].Requests != 1 {
		t.Errorf("what was sent is sent again as %+v", again)
	}
	q.Acknowledged(first.Number)
	second := q.Next()
	if second.Number != first.Number+1 || len(second.Moved) != 2 || !second.Since.Equal(start.Add(2*time.Second)) {
		t.Errorf("then comes %+v", second)
	}
	for _, m := range second.Moved {
		if want := map[mesh.Host]uint64{"s0.shop.svc.cluster.local": 2, "s1.shop.svc.cluster.local": 1}[m.Service]; m.Requests != want {
			t.Errorf("%s has %d requests, want %d", m.Service, m.Requests, want)
		}
	}
	q.Acknowledged(first.Number) // an old one
	if q.Empty() {
		t.Error("nothing is left, though nobody has the second")
	}
	if q.Acknowledged(second.Number); !q.Empty() || q.Next() != nil {
		t.Error("something is left")
	}
}

// TestQueueAway: what was counted while no control plane was there says since when that was, what comes later does not.
func TestQueueAway(t *testing.T) {
	var q Queue
	start := time.Unix(1000, 0)
	q.Add(start, []Moved{call(traffic.Source, 0)})
	q.Next()
	q.Add(start.Add(time.Minute), []Moved{call(traffic.Source, 0)})
	q.Away(start.Add(2 * time.Second))
	for _, want := range []time.Time{start, start.Add(2 * time.Second)} {
		b := q.Next()
		if !b.Since.Equal(want) {
			t.Errorf("report %d is of the time since %v, want %v", b.Number, b.Since, want)
		}
		q.Acknowledged(b.Number)
	}
	q.Away(start)
	q.Add(start.Add(time.Hour), []Moved{call(traffic.Source, 0)})
	if b := q.Next(); !b.Since.Equal(start.Add(time.Hour)) {
		t.Errorf("after an hour of silence: since %v", b.Since)
	}
}

// TestQueueBounded: without a control plane the queue grows with what is called, up to its bound, and what is lost is said.
func TestQueueBounded(t *testing.T) {
	var q Queue
	for i := range 2*MaxSeries + 5 {
		q.Add(time.Unix(int64(i), 0), []Moved{call(traffic.Source, i), call(traffic.Source, 0)})
	}
	series, lost := 0, uint64(0)
	for b := q.Next(); b != nil; b = q.Next() {
		if series, lost = series+len(b.Moved), lost+b.Lost; len(b.Moved) > maxMoved {
			t.Errorf("%d series in a batch", len(b.Moved))
		}
		q.Acknowledged(b.Number)
	}
	if series != 2*MaxSeries || lost != 5 || q.Lost != 5 {
		t.Errorf("%d series, %d lost (%d ever), want %d, 5", series, lost, q.Lost, 2*MaxSeries)
	}
	q.Add(time.Unix(0, 0), []Moved{call(traffic.Source, 0)})
	if b := q.Next(); b.Lost != 0 {
		t.Errorf("%d are said to be lost again", b.Lost)
	}
}

// TestReportSize: a series that moves costs no more than 40 bytes once it has been named.
func TestReportSize(t *testing.T) {
	now := time.Unix(1000, 0)
	speaker := NewSpeaker([]byte("0123456789abcdef"))
	batch := &Batch{Number: 1, Since: now}
	for i := range 300 {
		m := call(traffic.Source, i)
		for b := range 8 { // from 0.5 to 250 ms, some hundred each
			m.Buckets[b] = 100 + uint64(i)
		}
		m.Attempts, m.Milliseconds = 2000, 12345.678
		batch.Moved = append(batch.Moved, m)
	}
	named := proto.Size(speaker.Report(now, batch))
	batch.Number = 2
	report := speaker.Report(now, batch)
	if n := proto.Size(report); n > 40*len(batch.Moved) || len(report.Series) > 0 || len(report.Counting) > 0 {
		t.Errorf("%d series take %d bytes, %d each, want 40 at most", len(batch.Moved), n, n/len(batch.Moved))
	} else {
		t.Logf("figure: a moved series takes %d bytes, %d the first time", n/len(batch.Moved), named/len(batch.Moved))
	}
}

// TestSpeakerBegins anew when a stream has had too many series.
func TestSpeakerBegins(t *testing.T) {
	speaker := NewSpeaker(nil)
	for i := range maxNumbered {
		if r := speaker.Report(time.Time{}, &Batch{Moved: []Moved{call(traffic.Source, i)}}); r.Forget || r.Counts[0].Series != uint32(i) {
			t.Fatalf("report %d: %v", i, r)
		}
	}
	if r := speaker.Report(time.Time{}, &Batch{Moved: []Moved{call(traffic.Source, 0)}}); !r.Forget || r.Counts[0].Series != 0 || len(r.Series) != 1 {
		t.Errorf("after %d series: %v", maxNumbered, r)
	}
}

func TestSelf(t *testing.T) {
	id, err := mesh.ParseSPIFFEID("spiffe://" + self.Principal)
	if err != nil {
		t.Fatal(err)
	}
	if got := Self(id, self.String(), "web-v1-1"); got != self {
		t.Errorf("got %+v, want %+v", got, self)
	}
	old := Self(id, "", "web-v1-1") // of a control plane that does not say
	if want := (traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1-1", App: "web-v1-1", Version: "latest", Principal: self.Principal}); old != want {
		t.Errorf("got %+v, want %+v", old, want)
	}
}

// TestApplication: what an application tells Prometheus comes along whole, or not at all, and never twice.
func TestApplication(t *testing.T) {
	const text = "# HELP jobs_total Jobs.\n# TYPE jobs_total counter\njobs_total{kind=\"a # b}\"} 3 1700000000000\n# TYPE queue gauge\nqueue 2"
	for _, test := range []struct {
		why, page string
		open      bool
		want      string
		fails     bool
	}{
		{"text", text, false, "jobs_total COUNTER 1, queue GAUGE 1", false},
		{"a family that the proxy has, too", text + "\n# TYPE envoy_server_live gauge\nenvoy_server_live 0\n", false, "jobs_total COUNTER 1, queue GAUGE 1", false},
		{"a repeated TYPE line", text + "\n# TYPE queue gauge\nqueue{of=\"b\"} 1\n", false, "jobs_total UNTYPED 1, queue UNTYPED 2", false},
		{"one line is wrong", text + "\nqueue two\n", false, "", true},
		{"a page for people", "<html><body>metrics</body></html>", false, "", true},
		{"nothing", "", false, "", false},
		{"OpenMetrics, with exemplars, units and times in seconds", `# TYPE jobs counter
# UNIT jobs jobs
# HELP jobs Jobs.
jobs_total{kind="a # b}"} 3 1700000000.5 # {trace_id="}1"} 0.5 1700000000.5
# TYPE took_seconds histogram
took_seconds_bucket{le="1.0"} 1 # {trace_id="2"} 0.5
took_seconds_bucket{le="+Inf"} 2
took_seconds_count 2
took_seconds_sum 2.5
# TYPE build info
build_info{version="1"} 1
queue 2
# EOF
`, true, "build_info UNTYPED 1, jobs_total COUNTER 1, queue UNTYPED 1, took_seconds HISTOGRAM 1", false},
	} {
		families, err := Application([]byte(test.page), test.open, map[string]bool{"envoy_server_live": true})
		var got []string
		for _, f := range families {
			got = append(got, fmt.Sprint(f.GetName(), " ", f.GetType(), " ", len(f.Metric)))
		}
		if (err != nil) != test.fails || strings.Join(got, ", ") != test.want {
			t.Errorf("%s: got %q, %v, want %s", test.why, got, err, test.want)
		}
		var page strings.Builder
		if err := Write(&page, families); err != nil {
			t.Errorf("%s: %v", test.why, err)
		}
		if _, err := promlint.New(strings.NewReader(page.String())).Lint(); err != nil {
			t.Errorf("%s: Prometheus cannot read it: %v\n%s", test.why, err, page.String())
		}
	}
}

// FuzzApplication: whatever an application says, Prometheus can read what comes of it.
func FuzzApplication(f *testing.F) {
	f.Add("a{b=\"c\"} 1\n# TYPE d counter\nd_total 2 # {e=\"f\"} 1\n", true)
	f.Add("a{b=\"c\\\\\"} 1 2\n# TYPE a counter", false)
	f.Fuzz(func(t *testing.T, page string, open bool) {
		families, err := Application([]byte(page), open, nil)
		if err != nil {
			return
		}
		var out strings.Builder
		if err := Write(&out, families); err != nil {
			return // it is left out
		}
		if _, err := promlint.New(strings.NewReader(out.String())).Lint(); err != nil {
			t.Fatalf("%q gives %q: %v", page, out.String(), err)
		}
	})
}
