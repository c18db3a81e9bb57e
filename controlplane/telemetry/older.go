package telemetry

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// Older answers about what the store has forgotten, or never had: a Prometheus.
// Instant and Range return a result together with a [PartialError] if the result may lack data.
type Older interface {
	// Instant evaluates an expression at one time.
	Instant(ctx context.Context, expression string, at time.Time) (parser.Value, error)
	// Range evaluates an expression at several times.
	Range(ctx context.Context, expression string, start, end time.Time, step time.Duration) (promql.Matrix, error)
	// Names are the values of a label in some time, or the names of all labels if it is empty.
	Names(ctx context.Context, label string, selectors []string, start, end time.Time) ([]string, error)
	// Series are those that match one of the selectors.
	Series(ctx context.Context, selectors []string, start, end time.Time) ([]labels.Labels, error)
}

// since is from when on the store has everything.
func (s *Store) since(now time.Time) time.Time {
	from := s.page.since()
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.epoch.IsZero() {
		dropped := s.epoch.Add(time.Duration(max(s.own.since, s.others.since)) * step)
		from = slices.MaxFunc([]time.Time{from, s.born, dropped}, time.Time.Compare)
	}
	if from.IsZero() {
		return now
	}
	return from
}

// Forgotten tells whether a time is before all that the store has, and there is somebody to ask about it.
func (q *Queries) Forgotten(now, at time.Time) bool {
	return q.Older != nil && at.Before(q.store.since(now))
}

// reach gives how many of the times from start on look at more than the store has: 0 if there is nobody to ask about it. A window
// of which 3% are missing is as good as whole.
func (q *Queries) reach(now time.Time, expression string, start, end time.Time, step time.Duration) int {
	if q.Older == nil {
		return 0
	}
	parsed, err := q.parser.ParseExpr(expression)
	if err != nil {
		return 0 // who evaluates it says why
	}
	since, all := q.store.since(now), int(end.Sub(start)/max(step, 1))+1
	old := func(at time.Time) bool {
		first, last := promql.FindMinMaxTime(&parser.EvalStmt{Expr: parsed, Start: at, End: at, Interval: step})
		window := time.Duration(at.UnixMilli()-first) * time.Millisecond
		return (first != 0 || last != 0) && since.Sub(time.UnixMilli(first)) > window/30
	}
	n := sort.Search(all, func(i int) bool { return !old(start.Add(time.Duration(i) * step)) })
	if n > 0 && n < all && bound(parsed) {
		return all // in two parts, it would have two starts and two ends
	}
	return n
}

// bound tells whether an expression names the start or the end of the question.
func bound(expression parser.Expr) (is bool) {
	parser.Inspect(expression, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			is = is || n.StartOrEnd != 0
		case *parser.SubqueryExpr:
			is = is || n.StartOrEnd != 0
		}
		return nil
	})
	return is
}

// missing is the warning of an answer that lacks what is older.
func missing(err error) annotations.Annotations {
	switch {
	case err == nil:
		return nil
	case IsPartial(err):
		return annotations.New().Add(err)
	}
	return annotations.New().Add(Missing(err))
}

// Missing is the warning, as text, of an answer without what is older.
func Missing(err error) error {
	return fmt.Errorf("data older than the control plane's retention is missing: %w", err)
}

// Joined puts what is older before what is newer.
func Joined(older, newer promql.Matrix) promql.Matrix {
	places := map[string]int{}
	for i, s := range older {
		places[string(s.Metric.Bytes(nil))] = i
	}
	for _, s := range newer {
		if i, found := places[string(s.Metric.Bytes(nil))]; found {
			older[i].Floats = append(older[i].Floats, s.Floats...)
		} else {
			older = append(older, s)
		}
	}
	slices.SortFunc(older, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return older
}
