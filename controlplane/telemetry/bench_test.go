//go:build integration

package telemetry

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// mesh20k are 20,000 series: 20 callers of 1,000 services in 5 clusters.
func mesh20k() (out []traffic.Series) {
	for i := range 20_000 {
		s := call(fmt.Sprint("caller-", i%20), fmt.Sprint("service-", i/20), 200)
		s.Destination.Cluster = mesh.ClusterName(fmt.Sprint("c", i/20%5))
		s.Source.Principal = "east.mesh.example.com/ns/shop/sa/" + s.Source.App
		s.Destination.Principal = string(s.Destination.Cluster) + ".mesh.example.com/ns/shop/sa/" + s.Destination.App
		out = append(out, s)
	}
	return out
}

// some is what a series has counted in ten seconds: up to 20 requests of 3 to 60 ms.
func some(random *rand.Rand) (c traffic.Counts) {
	for range random.IntN(20) {
		c.Requests++
		c.Milliseconds += 3 + 57*random.Float64()
		c.Buckets[2+min(random.IntN(4), random.IntN(4))]++
	}
	return c
}

// processor is how long this process has worked.
func processor() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// resident is this process's memory in MiB.
func resident(b *testing.B) float64 {
	debug.FreeOSMemory()
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		b.Skip(err)
	}
	var size, pages float64
	fmt.Sscan(string(text), &size, &pages)
	return pages * float64(os.Getpagesize()) / (1 << 20)
}

// The memory of 20,000 rows that all move every ten seconds for an hour, each one histogram; beside it 20,000 plain series in
// Prometheus's chunks, of which a histogram takes 23.
func BenchmarkHour(b *testing.B) {
	series := mesh20k()
	for b.Loop() {
		random, before := rand.New(rand.NewPCG(1, 1)), resident(b)
		s, now := New(east), start
		for range 360 {
			now = now.Add(10 * time.Second)
			for i := range series {
				s.Add(now, "east", series[i], some(random))
			}
		}
		b.ReportMetric(resident(b)-before, "MiB")
		b.ReportMetric(float64(s.own.bytes+s.own.held)/(1<<20), "MiB-charged")
		b.ReportMetric(s.Window(now, time.Hour).Span.Minutes(), "minutes")
		runtime.KeepAlive(s)
		s = nil
		before = resident(b)
		chunks := newChunked(series, 360)
		b.ReportMetric(resident(b)-before, "MiB-chunks")
		runtime.KeepAlive(chunks)
	}
}

// A sum by two clusters of the rate of 20,000 series, the same from chunks with labels ready made, and a quantile of all calls.
func BenchmarkQuery(b *testing.B) {
	const expression = `sum by (source_cluster, destination_cluster) (rate(istio_requests_total[1m]))`
	series, s, now, random := mesh20k(), New(east), start, rand.New(rand.NewPCG(1, 1))
	for i := range 60 {
		now = now.Add(step)
		if i < 30 {
			now = now.Add(4 * step)
		}
		for i := range series {
			s.Add(now, "east", series[i], some(random))
		}
	}
	q := NewQueries(s, slog.New(slog.DiscardHandler))
	chunks := newChunked(series, 30)
	var ours, theirs, quantile time.Duration
	for b.Loop() {
		begin := processor()
		r, err := q.Instant(b.Context(), now, expression, now)
		if err != nil || r.Err != nil || strings.Count(r.String(), "=>") != 5 {
			b.Fatal(err, r)
		}
		ours += processor() - begin
		begin = processor()
		query, err := q.engine.NewInstantQuery(b.Context(), chunks, nil, expression, chunks.end)
		if err != nil {
			b.Fatal(err)
		}
		if r := query.Exec(b.Context()); r.Err != nil || strings.Count(r.String(), "=>") != 5 {
			b.Fatal(r)
		}
		theirs += processor() - begin
		begin = processor()
		r, err = q.Instant(b.Context(), now, `histogram_quantile(0.99, sum by (le) (rate(istio_request_duration_milliseconds_bucket[1m])))`, now)
		if err != nil || r.Err != nil {
			b.Fatal(err, r)
		}
		quantile += processor() - begin
	}
	b.ReportMetric(float64(ours.Microseconds())/1000/float64(b.N), "cpu-ms")
	b.ReportMetric(float64(theirs.Microseconds())/1000/float64(b.N), "cpu-ms-chunks")
	b.ReportMetric(float64(quantile.Microseconds())/1000/float64(b.N), "cpu-ms-quantile")
}

// What 1,000 proxies cost that report 20 series each, every two seconds.
func BenchmarkAdd(b *testing.B) {
	series, s, now, random := mesh20k(), New(east), start, rand.New(rand.NewPCG(1, 1))
	var counts []traffic.Counts
	for range 1000 {
		counts = append(counts, some(random))
	}
	begin, steps := processor(), 0
	for b.Loop() {
		now = now.Add(step)
		steps++
		for i := range series {
			s.Add(now, "east", series[i], counts[i%1000])
		}
	}
	b.ReportMetric(100*float64(processor()-begin)/float64(time.Duration(steps)*step), "%-of-a-core")
}

// chunked is the plain way to keep series for PromQL.
type chunked struct {
	storage.LabelQuerier
	end  time.Time
	list []storage.Series
}

func newChunked(series []traffic.Series, samples int) *chunked {
	out, random := &chunked{end: start.Add(time.Duration(samples-1) * 10 * time.Second)}, rand.New(rand.NewPCG(1, 1))
	for i := range series {
		b := labels.NewScratchBuilder(32)
		b.Add(model.MetricNameLabel, traffic.MetricRequests)
		for _, l := range series[i].Labels() {
			b.Add(l.Name, l.Value)
		}
		chunk, total := chunkenc.NewXORChunk(), 0.0
		app, err := chunk.Appender()
		if err != nil {
			panic(err)
		}
		for j := range samples {
			total += float64(random.IntN(20))
			app.Append(0, start.Add(time.Duration(j)*10*time.Second).UnixMilli(), total)
		}
		chunk.Compact()
		out.list = append(out.list, &storage.SeriesEntry{Lset: b.Labels(), SampleIteratorFn: chunk.Iterator})
	}
	return out
}

func (c *chunked) Querier(int64, int64) (storage.Querier, error) { return c, nil }
func (c *chunked) Close() error                                  { return nil }

func (c *chunked) Select(_ context.Context, _ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	set := &listed{}
	for _, s := range c.list {
		if allOf(s.Labels(), matchers) {
			set.list = append(set.list, s)
		}
	}
	return set
}

func allOf(l labels.Labels, matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		if !m.Matches(l.Get(m.Name)) {
			return false
		}
	}
	return true
}

type listed struct {
	list []storage.Series
	next int
}

func (s *listed) Next() bool                        { s.next++; return s.next <= len(s.list) }
func (s *listed) At() storage.Series                { return s.list[s.next-1] }
func (s *listed) Err() error                        { return nil }
func (s *listed) Warnings() annotations.Annotations { return nil }
