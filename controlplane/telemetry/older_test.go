//go:build integration

package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// elsewhere answers 7 to all, or nothing, or not at all, and notes what it is asked.
type elsewhere struct {
	empty bool
	err   error
	asked []string
}

var unnamed7 = labels.FromStrings()

func (e *elsewhere) Instant(_ context.Context, expression string, at time.Time) (parser.Value, error) {
	e.asked = append(e.asked, fmt.Sprintf("%s at %v", expression, at.Sub(start)))
	if e.empty || e.err != nil {
		return promql.Vector{}, e.err
	}
	return promql.Vector{{T: at.UnixMilli(), F: 7, Metric: unnamed7}}, nil
}

func (e *elsewhere) Range(_ context.Context, expression string, from, to time.Time, step time.Duration) (promql.Matrix, error) {
	e.asked = append(e.asked, fmt.Sprintf("%s from %v to %v", expression, from.Sub(start), to.Sub(start)))
	s := promql.Series{Metric: unnamed7}
	for at := from; !at.After(to); at = at.Add(step) {
		s.Floats = append(s.Floats, promql.FPoint{T: at.UnixMilli(), F: 7})
	}
	if e.empty || e.err != nil {
		return nil, e.err
	}
	return promql.Matrix{s}, nil
}

func (e *elsewhere) Names(context.Context, string, []string, time.Time, time.Time) ([]string, error) {
	return nil, e.err
}

func (e *elsewhere) Series(context.Context, []string, time.Time, time.Time) ([]labels.Labels, error) {
	return nil, e.err
}

// Another is asked about what is older, and about nothing else; without it there is what there is, and a warning.
func TestOlder(t *testing.T) {
	s := New(east)
	for i := range 600 { // calls in the first 20 minutes, one a second
		s.Add(start.Add(time.Duration(i)*step), "east", call("web", "reviews", 200), took(2))
	}
	now, minute := start.Add(20*time.Minute), time.Minute
	const rate = `sum(rate(istio_requests_total[5m]))`
	for _, test := range []struct {
		why        string
		other      elsewhere
		expression string
		from, to   time.Duration // after the first call; equal: at one time
		asked      string
		want       string // the values
		warnings   int
	}{
		{"all is here", elsewhere{}, rate, 6 * minute, 10 * minute, "", "1 1 1 1 1", 0},
		{"a window that begins before is not", elsewhere{}, rate, 3 * minute, 6 * minute, rate + " from 3m0s to 4m0s", "7 7 1 1", 0},
		{"nothing is", elsewhere{}, rate, -20 * minute, -18 * minute, rate + " from -20m0s to -18m0s", "7 7 7", 0},
		{"it is nowhere", elsewhere{empty: true}, rate, 3 * minute, 6 * minute, rate + " from 3m0s to 4m0s", "1 1 1 1", 0},
		{"who has it is away", elsewhere{err: errors.New("away")}, rate, 3 * minute, 6 * minute, rate + " from 3m0s to 4m0s", "1 1 1 1", 1},
		{"at one time, here", elsewhere{}, rate, 20 * minute, 20 * minute, "", "1", 0},
		{"at one time, elsewhere", elsewhere{}, `sum(increase(istio_requests_total[1d]))`, 20 * minute, 20 * minute, `sum(increase(istio_requests_total[1d])) at 20m0s`, "7", 0},
		{"at one time, away", elsewhere{err: errors.New("away")}, `sum(increase(istio_requests_total[1d]))`, 20 * minute, 20 * minute, `sum(increase(istio_requests_total[1d])) at 20m0s`, "1200", 1},
		{"offsets look back", elsewhere{}, `sum(istio_requests_total offset 10m)`, 9 * minute, 11 * minute, `sum(istio_requests_total offset 10m) from 9m0s to 9m0s`, "7 0 60", 0},
		{"one beginning, not two", elsewhere{}, `sum(istio_requests_total @ start())`, -minute, minute, `sum(istio_requests_total @ start()) from -1m0s to 1m0s`, "7 7 7", 0},
		{"about nothing", elsewhere{}, `vector(3)`, -20 * minute, -20 * minute, "", "3", 0},
	} {
		q := NewQueries(s, slog.New(slog.DiscardHandler))
		q.Older = &test.other
		var r *promql.Result
		var err error
		if from, to := start.Add(test.from), start.Add(test.to); test.from == test.to {
			r, err = q.Instant(t.Context(), now, test.expression, from)
		} else {
			r, err = q.Range(t.Context(), now, test.expression, from, to, minute)
		}
		if err != nil || r.Err != nil {
			t.Fatal(err, r)
		}
		var got []string
		switch v := r.Value.(type) {
		case promql.Vector:
			for _, s := range v {
				got = append(got, fmt.Sprintf("%.0f", s.F))
			}
		case promql.Matrix:
			for _, s := range v {
				for i, p := range s.Floats {
					if want := start.Add(test.from + time.Duration(i)*minute).UnixMilli(); p.T != want {
						t.Errorf("%s: value %d is of %d, want %d", test.why, i, p.T, want)
					}
					got = append(got, fmt.Sprintf("%.0f", p.F))
				}
			}
		}
		if asked := strings.Join(test.other.asked, "; "); asked != test.asked || strings.Join(got, " ") != test.want || len(r.Warnings) != test.warnings {
			t.Errorf("%s: %s\nasked %q, want %q\ngot %v, want %s\nwarnings %v", test.why, test.expression, asked, test.asked, got, test.want, r.Warnings)
		}
	}
}
