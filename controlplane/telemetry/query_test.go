//go:build integration

package telemetry

import (
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"isthmus.dev/isthmus/mesh/traffic"
)

// ask gives the answer's values, without their time.
func ask(t testing.TB, s *Store, now time.Time, expression string) string {
	t.Helper()
	r, err := NewQueries(s, slog.New(slog.DiscardHandler)).Instant(t.Context(), now, expression, now)
	if err == nil {
		err = r.Err
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return strings.ReplaceAll(r.Value.String(), fmt.Sprintf(" @[%d]", now.UnixMilli()), "")
}

// Each expression gives what was counted, as if it had been scraped since before the first call.
func TestQuery(t *testing.T) {
	s, now := New(east), start.Add(10*time.Minute)
	ledger := traffic.Series{Source: traffic.Party{Cluster: "east", Workload: "web"}, Service: "ledger.shop.svc.cluster.local", Protocol: "tcp"}
	for i := range 300 { // ten minutes, ten requests a second
		at := start.Add(time.Duration(i) * step)
		s.Add(at, "east", call("web", "reviews", 200), took(20))
		if i%5 == 0 {
			s.Add(at, "east", call("web", "reviews", 503), took(1))
			s.Add(at, "east", ledger, traffic.Counts{Opened: 1, Sent: 1 << 33})
		}
	}
	for _, test := range []struct{ why, expression, want string }{
		{"all there were", `sum(istio_requests_total)`, "{} => 6060"},
		{"labels match, and group", `sum by (response_code) (istio_requests_total{destination_service=~"reviews.*",reporter="source"})`,
			"{response_code=\"200\"} => 6000\n{response_code=\"503\"} => 60"},
		{"Istio's labels are those of the series", `count by (source_workload, request_protocol, response_flags, grpc_response_status) (istio_requests_total{response_code="503"})`,
			`{request_protocol="http", response_flags="-", source_workload="web"} => 1`},
		{"a rate is one", `sum by (source_cluster, destination_cluster) (rate(istio_requests_total{response_code="200"}[1m]))`, `{destination_cluster="west", source_cluster="east"} => 10`},
		{"an increase has the first call", `sum(increase(istio_requests_total{response_code="200"}[1h]))`, "{} => 6000"},
		{"the past is as it was", `sum(increase(istio_requests_total{response_code="200"}[2m] offset 5m))`, "{} => 1200"},
		{"and its totals", `sum(istio_requests_total{response_code="200"} offset 5m)`, "{} => 3000"},
		{"quantiles", `histogram_quantile(0.5, sum by (le) (rate(istio_request_duration_milliseconds_bucket[1m])))`, "{} => 3"},
		{"means", `sum(istio_request_duration_milliseconds_sum) / sum(istio_request_duration_milliseconds_count)`, "{} => 3"},
		{"a bucket has all that are shorter", `sum by (le) (istio_request_duration_milliseconds_bucket{response_code="503",le=~"1|5|.Inf"})`,
			"{le=\"+Inf\"} => 60\n{le=\"1\"} => 0\n{le=\"5\"} => 60"},
		{"TCP has metrics of its own", `sum by (__name__, request_protocol) ({__name__=~"istio_tcp.*"})`, `{__name__="istio_tcp_connections_closed_total", request_protocol="tcp"} => 0
{__name__="istio_tcp_connections_opened_total", request_protocol="tcp"} => 60
{__name__="istio_tcp_received_bytes_total", request_protocol="tcp"} => 0
{__name__="istio_tcp_sent_bytes_total", request_protocol="tcp"} => 515396075520`},
		{"labels can be made of others", `sum by (to) (label_replace(rate(istio_requests_total{response_code="200"}[1m]), "to", "$1", "destination_cluster", "(.*)"))`, `{to="west"} => 10`},
		{"the most frequent keep their labels", `count by (response_code) (topk by (reporter) (1, istio_requests_total))`, `{response_code="200"} => 1`},
		{"nothing", `sum(nothing)`, ""},
	} {
		got := ask(t, s, now, test.expression)
		if lines := strings.Split(got, "\n"); len(lines) > 1 {
			slices.Sort(lines)
			got = strings.Join(lines, "\n")
		}
		if got != test.want {
			t.Errorf("%s: %s\ngot  %s\nwant %s", test.why, test.expression, got, test.want)
		}
	}
}

// Rows that are added up before they are asked for give what they give one by one: "* 1" keeps them apart.
func TestSums(t *testing.T) {
	random, s, now := rand.New(rand.NewPCG(1, 1)), New(east), start
	for i := range 1800 { // an hour, in which services come
		now = now.Add(step)
		for range 20 {
			n := random.IntN(50 + i/10)
			c := call("web", fmt.Sprint("s", n), uint16(200+300*(n%2)))
			s.Add(now, "east", c, some(random))
		}
	}
	q := NewQueries(s, slog.New(slog.DiscardHandler))
	for _, expression := range []string{
		`sum by (response_code) (rate(istio_requests_total%s[1m])%s)`,
		`sum by (response_code) (increase(istio_requests_total%s[30m])%s)`,
		`sum by (le) (irate(istio_request_duration_milliseconds_bucket%s[1m])%s)`,
		`sum by (source_cluster, response_code) (istio_request_duration_milliseconds_sum%s%s)`,
	} {
		var answers []promql.Matrix
		for _, apart := range []string{"", " * 1"} {
			r, err := q.Range(t.Context(), now, fmt.Sprintf(expression, "", apart), now.Add(-20*time.Minute), now, 77*time.Second)
			if err != nil || r.Err != nil {
				t.Fatal(err, r)
			}
			matrix := r.Value.(promql.Matrix)
			slices.SortFunc(matrix, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
			answers = append(answers, matrix)
		}
		close := cmp.Comparer(func(a, b float64) bool { return math.Abs(a-b) <= 1e-9*math.Abs(b) })
		if len(answers[0]) < 2 || !cmp.Equal(answers[0], answers[1], close, cmp.Comparer(labels.Equal), cmpopts.IgnoreFields(promql.Series{}, "DropName")) {
			t.Errorf("%s\ntogether %v\napart    %v", expression, answers[0], answers[1])
		}
	}
}

// The page about metrics has all of them.
func TestReference(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range Metrics {
		if line := fmt.Sprintf("| `%s` | %s | %s |\n", m.Name, m.Type, m.Help); !strings.Contains(string(page), line) {
			t.Errorf("docs/reference/metrics.md lacks:\n%s", line)
		}
	}
}

// What series had at any time of the hour is what had been counted until then, however long ago that was joined.
func TestPast(t *testing.T) {
	random, s, now := rand.New(rand.NewPCG(1, 1)), New(east), start.Add(3*time.Second)
	type event struct {
		at int64
		n  uint64
	}
	var all []event
	for now.Sub(start) < 90*time.Minute {
		now = now.Add(time.Duration(random.IntN(8000)) * time.Millisecond)
		e := event{now.Truncate(step).UnixMilli(), uint64(random.IntN(50))}
		s.Add(now, "east", call("web", fmt.Sprint("s", random.IntN(200)), 200), took(e.n))
		all = append(all, e)
	}
	q := querier{store: s, now: now, from: now.Add(-59 * time.Minute).UnixMilli(), to: now.UnixMilli()}
	since := map[int64]uint64{} // by time: what was counted from then until the last time
	last := now.Truncate(step).UnixMilli()
	set := q.Select(t.Context(), false, nil, labels.MustNewMatcher(labels.MatchEqual, nameLabel, traffic.MetricRequests))
	for set.Next() {
		var values []float64
		var times []int64
		for it := set.At().Iterator(nil); it.Next() != chunkenc.ValNone; {
			at, value := it.At()
			times, values = append(times, at), append(values, value)
		}
		for at := q.from - q.from%10_000 + 10_000; at <= last; at += 10_000 {
			if steps := (at - s.epoch.UnixMilli()) / step.Milliseconds(); steps < s.at(now)-middle && steps%coarser != 0 {
				continue // there is no such sample any more
			}
			i := max(0, sort.Search(len(times), func(i int) bool { return times[i] > at })-1)
			since[at] += uint64(values[len(values)-1] - values[i])
		}
	}
	if len(since) < 230 {
		t.Fatalf("%d times", len(since))
	}
	for at, got := range since {
		want := uint64(0)
		for _, e := range all {
			if e.at >= at && e.at < last {
				want += e.n
			}
		}
		if got != want {
			t.Errorf("%s before now: %d requests since, want %d", now.Sub(time.UnixMilli(at)), got, want)
		}
	}
}
