package telemetry

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"isthmus.dev/isthmus/internal/promparse"
)

// Limits of one query.
const (
	// maxSamples is how many samples a query may hold at once, 16 bytes each: 20,000 series, looked at 250 times.
	maxSamples = 5_000_000
	// QueryTimeout is how long a query may take.
	QueryTimeout = 20 * time.Second
	// lookback is how long a sample counts. There is one every ten seconds: the rest is for askers whose clock is ahead.
	lookback = time.Minute
)

// Queries answers PromQL from a store.
type Queries struct {
	// Older is asked about what is older than the store; nil: nobody.
	Older Older

	store  *Store
	engine *promql.Engine
	parser parser.Parser
}

// NewQueries makes what answers from a store.
func NewQueries(s *Store, log *slog.Logger) *Queries {
	p := promparse.New()
	return &Queries{store: s, parser: p, engine: promql.NewEngine(promql.EngineOpts{
		Logger: log, MaxSamples: maxSamples, Timeout: QueryTimeout, LookbackDelta: lookback, EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return (coarse * step).Milliseconds() }, Parser: p,
	})}
}

// Instant evaluates an expression at one time.
func (q *Queries) Instant(ctx context.Context, now time.Time, expression string, at time.Time) (*promql.Result, error) {
	var warnings annotations.Annotations
	if q.reach(now, expression, at, at, 0) > 0 {
		value, err := q.Older.Instant(ctx, expression, at)
		warnings = missing(err)
		if vector, ok := value.(promql.Vector); (err == nil || IsPartial(err)) && (!ok || len(vector) > 0) {
			return &promql.Result{Value: value, Warnings: warnings}, nil
		}
	}
	result, err := q.instant(ctx, now, expression, at)
	if err == nil {
		result.Warnings.Merge(warnings)
	}
	return result, err
}

func (q *Queries) instant(ctx context.Context, now time.Time, expression string, at time.Time) (*promql.Result, error) {
	a := &admission{querier: querier{store: q.store, now: now}}
	query, err := q.engine.NewInstantQuery(ctx, a, nil, expression, at)
	if err != nil {
		return nil, err
	}
	return a.run(ctx, query), nil
}

// Range evaluates an expression at several times.
func (q *Queries) Range(ctx context.Context, now time.Time, expression string, start, end time.Time, step time.Duration) (*promql.Result, error) {
	var warnings annotations.Annotations
	var older promql.Matrix
	if n := q.reach(now, expression, start, end, step); n > 0 {
		var err error
		first := start.Add(time.Duration(n) * step)
		older, err = q.Older.Range(ctx, expression, start, first.Add(-step), step)
		warnings = missing(err)
		if len(older) > 0 { // else the store may have a part of it
			if start = first; start.After(end) {
				return &promql.Result{Value: older, Warnings: warnings}, nil
			}
		}
	}
	result, err := q.span(ctx, now, expression, start, end, step)
	if err != nil {
		return nil, err
	}
	result.Warnings.Merge(warnings)
	if newer, ok := result.Value.(promql.Matrix); ok && len(older) > 0 {
		result.Value = Joined(older, newer)
	}
	return result, nil
}

func (q *Queries) span(ctx context.Context, now time.Time, expression string, start, end time.Time, step time.Duration) (*promql.Result, error) {
	a := &admission{querier: querier{store: q.store, now: now}}
	query, err := q.engine.NewRangeQuery(ctx, a, nil, expression, start, end, step)
	if err != nil {
		return nil, err
	}
	return a.run(ctx, query), nil
}

// Querier selects series, with their newest values.
func (q *Queries) Querier(now time.Time) storage.Querier {
	return &querier{store: q.store, now: now, from: now.Add(-coarse * step).UnixMilli(), to: now.UnixMilli()}
}

// Selectors reads expressions that select series.
func (q *Queries) Selectors(texts []string) ([][]*labels.Matcher, error) {
	return q.parser.ParseMetricSelectors(texts)
}

// need is what an expression needs to know of series. The zero value is all.
type need struct {
	// only are the labels that the answer can depend on; nil: all. Labels are most of what a series costs.
	only []string
	// sum tells that series, or their rates, are only added up.
	sum bool
}

// needs is less than all if every selector is aggregated by some labels, and nothing between looks at others.
func needs(expression parser.Expr) need {
	out, all := need{only: []string{}, sum: true}, false
	parser.Inspect(expression, func(node parser.Node, path []parser.Node) error {
		if _, selects := node.(*parser.VectorSelector); selects {
			by := aggregation(path)
			if by == nil {
				all = true
				return nil
			}
			out.only, out.sum = append(out.only, by.Grouping...), out.sum && by.Op == parser.SUM
		}
		return nil
	})
	if all {
		return need{}
	}
	return out
}

// aggregation is by what a selector, or its rate, is aggregated, from the path that leads to it; nil if series are looked at first, or whole.
func aggregation(path []parser.Node) *parser.AggregateExpr {
	for _, node := range slices.Backward(path) {
		switch n := node.(type) {
		case *parser.MatrixSelector, *parser.ParenExpr, *parser.StepInvariantExpr:
		case *parser.Call:
			if !slices.Contains([]string{"rate", "irate", "increase"}, n.Func.Name) {
				return nil
			}
		case *parser.AggregateExpr:
			if n.Without || !slices.Contains([]parser.ItemType{parser.SUM, parser.AVG, parser.MIN, parser.MAX, parser.COUNT, parser.GROUP}, n.Op) {
				return nil
			}
			return n
		default:
			return nil
		}
	}
	return nil
}
