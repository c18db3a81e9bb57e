//go:build integration

package telemetry

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/promql"
)

// busy returns queries over rows that have counted for an hour, and the end of that hour.
func busy(rows int) (*Queries, time.Time) {
	s, now, all := New(east), start, mesh20k()[:rows]
	for range 12 {
		now = now.Add(5 * time.Minute)
		for i, series := range all {
			s.Add(now, "east", series, took(uint64(1+i%50)))
		}
	}
	return NewQueries(s, nil), now
}

// evaluate queries the last hour. In the expression, R stands for the request counter and B for the duration's buckets.
func evaluate(ctx context.Context, q *Queries, now time.Time, expression string, steps int) (err error) {
	expression = strings.NewReplacer("R", "istio_requests_total", "B", "istio_request_duration_milliseconds_bucket").Replace(expression)
	var r *promql.Result
	if steps == 1 {
		r, err = q.Instant(ctx, now, expression, now)
	} else {
		r, err = q.Range(ctx, now, expression, now.Add(-time.Hour), now, time.Hour/time.Duration(steps))
	}
	if err != nil {
		return err
	}
	if errors.As(r.Err, new(promql.ErrQueryTimeout)) {
		return nil // it was admitted, and the machine is busy
	}
	return r.Err
}

func nested(n int, inner, outer string) string {
	for range n {
		inner = fmt.Sprintf(outer, inner)
	}
	return inner
}

func TestCostlyQueriesAreRejectedBeforeEvaluation(t *testing.T) {
	q, now := busy(1000)
	const seed = `label_replace(vector(1), "a", ("0123456789"), "", "")`
	for expression, steps := range map[string]int{
		`max_over_time(vector(1)[1d:1ms])`:                       1,
		`nothing[100y:1s]`:                                       1,
		`max_over_time(max_over_time(vector(1)[1s:1ms])[1d:1h])`: 1,
		`max_over_time(vector(time())[1s:1ms])`:                  2,
		`max_over_time(R[1h:100ms] @ end())`:                     2,
		`R`:                                                      11_000,
		`R @ end()`:                                              11_000,
		`count_values("v", vector(time()))`:                      11_000,
		`R * on() group_left(v) count_values("v", vector(time()))`: 200,

		nested(8, seed, `label_join(%s, "a", "", "a", "a", "a", "a", "a", "a", "a", "a")`): 1,
		nested(400, seed, `label_replace(%s, "a", "$1$1$1$1$0$0$0$0", "a", "(.*)")`):       1,
		nested(30, `absent(nothing{a="x"})`, `label_join(%s, "a", "", "a", "a")`):          1,
		`B * on() group_left(a) ` + nested(10, seed, `label_join(%s, "a", "", "a", "a")`):  1,
		nested(200, `B`, `B + %s`): 1,
	} {
		if err := evaluate(t.Context(), q, now, expression, steps); !errors.As(err, new(tooLarge)) {
			t.Errorf("%.100s in %d steps: %v", expression, steps, err)
		}
	}
}

func TestUsualQueriesAreAccepted(t *testing.T) {
	q, now := busy(1000)
	for _, expression := range []string{
		`100 * rate(R[5m]) / (rate(R[5m] offset 10m) > 0)`,
		`histogram_quantile(0.99, sum by (le, destination_service) (rate(B[1m])))`,
		`topk(10, rate(R[1m]))`,
		`rate(R[1m]) / on(destination_service) group_left() (sum by (destination_service) (rate(R[1m])) > 0)`,
		`max_over_time(sum by (destination_service) (rate(R[1m]))[1d:10m])`,
		`max_over_time(sum(isthmus_denied_total)[1d:])`,
		`label_join(label_replace(R, "a", "$1/$2", "destination_service", "(.*?)\\.(.*)"), "b", "-", "a", "source_app")`,
		`count_values("n", count by (destination_cluster) (R))`,
		`absent(nothing{job="a"}) or -vector(scalar(sum(R @ start()))) or hour()`,
	} {
		for _, steps := range []int{1, 120} {
			if err := evaluate(t.Context(), q, now, expression, steps); err != nil {
				t.Errorf("%s in %d steps: %v", expression, steps, err)
			}
		}
	}
}

// peakHeap returns by how much the live heap grows during f. A missed collection makes the result smaller.
func peakHeap(f func()) (peak int64) {
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	live := func() int64 {
		sample := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}}
		runtimemetrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // this one empties the engine's pools
	before, done := live(), make(chan struct{})
	go func() { defer close(done); f() }()
	for {
		select {
		case <-done:
			return peak
		case <-time.After(time.Millisecond):
			peak = max(peak, live()-before)
		}
	}
}

// Each query shrinks until it is accepted. N is its size, which is otherwise the number of steps.
func TestAcceptedQueriesStayWithinMemory(t *testing.T) {
	q, now := busy(1000)
	for expression, n := range map[string]int{
		`quantile_over_time(0.5, vector(time())[Ns:1s])`:           1 << 20,
		`count_values("v", vector(time()))`:                        11_000,
		`R @ end()`:                                                11_000,
		`R * on() group_left(v) count_values("v", vector(time()))`: 100,
	} {
		var err error = errTooManySeries
		for ; errors.As(err, new(tooLarge)) && n > 0; n = n * 4 / 5 {
			sized, steps := strings.ReplaceAll(expression, "N", fmt.Sprint(n)), n
			if sized != expression {
				steps = 1
			}
			// The collector also counts the garbage that is allocated while it marks.
			peak := peakHeap(func() { err = evaluate(t.Context(), q, now, sized, steps) })
			if peak > queryMemory*3/2 {
				t.Errorf("%s in %d steps takes %d MiB", sized, steps, peak>>20)
			} else if err == nil {
				t.Logf("%s in %d steps takes %d MiB", sized, steps, peak>>20)
			}
		}
		if err != nil && !errors.As(err, new(promql.ErrTooManySamples)) || n == 0 {
			t.Errorf("%s: %v", expression, err)
		}
	}
}

func TestQueriesOfAllListenersShareTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(east)
		query := func(expression string) error { return evaluate(t.Context(), NewQueries(s, nil), start, expression, 1) }
		s.queries.TryAcquire(queryMemory - 1<<20)
		if err := query(`vector(1)`); err != nil {
			t.Errorf("a small query beside a large one: %v", err)
		}
		done := make(chan error, 1)
		go func() { done <- query(`nothing[1d:1s]`) }()
		if synctest.Wait(); len(done) > 0 {
			t.Error("a second large query does not wait")
		}
		s.queries.Release(queryMemory - 1<<20)
		if err := <-done; err != nil || !s.queries.TryAcquire(queryMemory) {
			t.Errorf("the query has failed, or not released its memory: %v", err)
		}
	})
}

func FuzzQuery(f *testing.F) {
	q, now := busy(3)
	for _, seed := range []string{
		`"text"`, `(R[5m] @ 1)`, `topk((1), R) / ignoring(a) group_right(b) -B`, `count_values(("a"), timestamp(R @ end()))`,
		`quantile_over_time(time(), (R[1m] @ start()))`, `label_join(absent_over_time(R[1m:]), ("a"), "")`, nested(1000, "R", "(%s)"),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		for _, steps := range []int{1, 3} {
			_ = evaluate(t.Context(), q, now, expression, steps) // it must not panic
		}
	})
}
