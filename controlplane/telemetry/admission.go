package telemetry

import (
	"context"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
)

// queryMemory limits the bytes of one query, and of all that are evaluated at a time.
const queryMemory = 100 << 20

// tooLarge rejects a query. Callers treat it like the engine's own limit.
type tooLarge string

func (e tooLarge) Error() string { return string(e) }
func (tooLarge) Unwrap() error   { return promql.ErrTooManySamples("") }

const errTooManySeries = tooLarge("the query matches too many series; narrow the selector, or aggregate with sum by (…)")

// admission is the storage of one query. The engine selects all series before it evaluates anything, so the last selection is
// the time to admit or cancel the query.
type admission struct {
	querier
	statement *parser.EvalStmt
	pending   []*parser.VectorSelector // in the order in which the engine selects
	cancel    context.CancelFunc
	err       error // why it was cancelled
	reserved  int64 // of Store.queries
}

// Querier implements [storage.Queryable]. Each selection brings its own time range.
func (a *admission) Querier(int64, int64) (storage.Querier, error) { return a, nil }

func (a *admission) run(ctx context.Context, query promql.Query) *promql.Result {
	ctx, a.cancel = context.WithCancel(ctx)
	defer a.cancel()
	defer func() { a.store.queries.Release(a.reserved) }()
	a.statement = query.Statement().(*parser.EvalStmt)
	a.need = needs(a.statement.Expr)
	parser.Inspect(a.statement.Expr, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			a.pending = append(a.pending, selector)
		}
		return nil
	})
	a.decide(ctx)
	result := query.Exec(ctx) // never closed: that would take back what the result is made of
	if a.err != nil {
		return &promql.Result{Err: a.err}
	}
	return result
}

// Select implements [storage.Querier].
func (a *admission) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	if a.err != nil {
		return storage.ErrSeriesSet(a.err)
	}
	set := a.querier.Select(ctx, sorted, hints, matchers...)
	a.pending[0].UnexpandedSeriesSet = set
	a.pending, a.err = a.pending[1:], set.Err()
	a.decide(ctx)
	return set
}

func (a *admission) decide(ctx context.Context) {
	if a.err == nil && len(a.pending) == 0 {
		a.err = a.reserve(ctx)
	}
	if a.err != nil {
		a.cancel()
	}
}

// reserve waits until other queries leave enough memory.
func (a *admission) reserve(ctx context.Context) error {
	e, s := estimate{kept: float64(a.held)}, a.statement
	e.of(s.Expr, grid{float64(s.End.UnixMilli()-s.Start.UnixMilli()) / 1000, float64(s.Interval.Milliseconds()) / 1000})
	size := e.kept + e.peak
	if !(e.labelSet <= maxLabelSet) { // also if it is NaN
		return tooLarge("the query could build more than 16 KiB of labels for one series; copy fewer labels in label_join and label_replace")
	} else if !(size <= queryMemory) {
		return tooLarge(fmt.Sprintf("the query could need %.0f MiB of memory, and the limit is %d MiB; "+
			"select fewer series, shorten the range, or increase the step of the query or its subqueries", size/(1<<20), queryMemory>>20))
	}
	err := a.store.queries.Acquire(ctx, int64(size))
	if err == nil {
		a.reserved = int64(size)
	}
	return err
}
