package telemetry

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// What the engine allocates, in bytes. TestAcceptedQueriesStayWithinMemory measures it.
const (
	pointBytes  = 16
	seriesBytes = 200 // for each series of each operator, without labels and points
	stepBytes   = 256 // for each step of a subquery: statistics, and the buffers of one window
	// presized is how many points the engine allocates at once. A longer series grows by copying.
	presized = 5000
	// maxDistinct values of a label are counted.
	maxDistinct = 5000
	// maxLabelSet limits the labels of one series, because responses copy and escape them.
	maxLabelSet = 16 << 10
)

// shape is an upper bound of an expression's value. Its numbers are floats, so that products cannot overflow.
type shape struct {
	series float64
	labels map[string]labelShape
	// varies is set if the query can choose other series at each step.
	varies bool
}

// labelShape has the number of a label's values, including the empty one, and the length of the longest.
type labelShape struct{ values, length float64 }

func (s shape) labelBytes() (n float64) {
	for name, l := range s.labels {
		n += float64(len(name)) + l.length + 2
	}
	return n
}

// grouped returns the groups by some labels, or by all others.
func (s shape) grouped(names []string, by bool) shape {
	out := shape{1, map[string]labelShape{}, s.varies}
	for name, l := range s.labels {
		if slices.Contains(names, name) == by {
			out.labels[name], out.series = l, out.series*max(1, l.values)
		}
	}
	out.series = min(out.series, s.series)
	return out
}

// include adds the labels of other series.
func (s shape) include(other shape) {
	for name, l := range s.labels {
		s.labels[name] = labelShape{l.values + 1, l.length}
	}
	for name, l := range other.labels {
		s.labels[name] = labelShape{max(1, s.labels[name].values) + l.values, max(s.labels[name].length, l.length)}
	}
}

// shape also returns the time that the samples cover, in seconds.
func (s *seriesSet) shape() (out shape, covered float64) {
	type tally struct {
		values          map[string]bool
		series, longest int
	}
	all := map[string]*tally{}
	for _, one := range s.list {
		covered = max(covered, float64(one.of.millis(len(one.of.at)-1)-one.of.millis(0))/1000)
		one.labels.Range(func(l labels.Label) {
			t := all[l.Name]
			if t == nil {
				t = &tally{values: map[string]bool{}}
				all[l.Name] = t
			}
			t.series, t.longest = t.series+1, max(t.longest, len(l.Value))
			if len(t.values) < maxDistinct {
				t.values[l.Value] = true
			}
		})
	}
	out = shape{series: float64(len(s.list)), labels: map[string]labelShape{}}
	for name, t := range all {
		values := len(t.values) + min(1, len(s.list)-t.series)
		if values >= maxDistinct {
			values = len(s.list)
		}
		out.labels[name] = labelShape{float64(values), float64(t.longest)}
	}
	return out, covered
}

// grid is the times at which an expression is evaluated, in seconds.
type grid struct{ span, step float64 }

func (g grid) steps() float64 { return math.Floor(max(0, g.span)/max(g.step, 0.001)) + 1 }

// estimate follows the engine's allocations through an expression whose series are selected. An operator holds its inputs
// until its output is complete. The engine's own limit counts only samples, and only once they are allocated.
type estimate struct {
	live, peak float64 // bytes of the operators' values
	kept       float64 // bytes that stay until the query ends
	labelSet   float64 // bytes of the largest
}

func (e *estimate) of(node parser.Expr, g grid) shape {
	before, points := e.live, g.steps()
	out := shape{series: 1, labels: map[string]labelShape{}}
	switch n := node.(type) {
	case nil, *parser.StringLiteral:
		return out
	case *parser.ParenExpr:
		return e.of(n.Expr, g)
	case *parser.SubqueryExpr:
		g = grid{g.span + n.Range.Seconds(), cmp.Or(n.Step, coarse*step).Seconds()}
		e.kept += g.steps() * stepBytes
		return e.of(n.Expr, g)
	case *parser.StepInvariantExpr:
		out, points = e.of(n.Expr, grid{}), 2*points // it appends point by point
		before = e.live
	case *parser.UnaryExpr:
		out = e.of(n.Expr, g)
	case *parser.VectorSelector:
		out, points = selected(n, 0, g)
	case *parser.MatrixSelector: // as the result, not as a function's argument
		out, points = selected(n.VectorSelector, 0, grid{2 * n.Range.Seconds(), (coarse * step).Seconds()})
	case *parser.AggregateExpr:
		out = e.aggregation(n, g)
	case *parser.BinaryExpr:
		out = e.binary(n, g)
	case *parser.Call:
		for _, arg := range n.Args {
			if m, ok := arg.(*parser.MatrixSelector); ok {
				out, points = selected(m.VectorSelector, m.Range.Seconds(), g)
			} else if in := e.of(arg, g); arg.Type() == parser.ValueTypeVector || arg.Type() == parser.ValueTypeMatrix {
				out = in
			}
		}
		out = e.call(n, out, g)
	}
	if points > presized {
		points *= 2
	}
	size := out.series * (seriesBytes + out.labelBytes() + points*pointBytes)
	e.peak, e.live, e.labelSet = max(e.peak, e.live+size), before+size, max(e.labelSet, out.labelBytes())
	return out
}

// selected returns a selector's series, and the points of each. The engine packs series that fill under half of the steps.
func selected(selector parser.Expr, window float64, g grid) (shape, float64) {
	n := selector.(*parser.VectorSelector)
	out, covered := n.UnexpandedSeriesSet.(*seriesSet).shape()
	if n.Timestamp == nil {
		g.span = min(g.span, 2*(covered+window+lookback.Seconds()+g.step))
	}
	return out, g.steps()
}

func (e *estimate) aggregation(n *parser.AggregateExpr, g grid) shape {
	e.of(n.Param, g)
	in := e.of(n.Expr, g)
	out := in.grouped(n.Grouping, !n.Without)
	switch n.Op {
	case parser.TOPK, parser.BOTTOMK:
		if k, ok := unwrapped(n.Param).(*parser.NumberLiteral); ok && k.Val >= 0 && k.Val < in.series {
			in.series = min(in.series, k.Val*out.series*g.steps())
		}
		return shape{in.series, in.labels, true}
	case parser.COUNT_VALUES: // each sample can become a series, with a number of up to 330 digits in a label
		out.series, out.varies = in.series*g.steps(), true
		out.labels[literal(n.Param)] = labelShape{out.series, 330}
	}
	return out
}

func (e *estimate) binary(n *parser.BinaryExpr, g grid) shape {
	out, other, m := e.of(n.LHS, g), e.of(n.RHS, g), n.VectorMatching
	if n.LHS.Type() == parser.ValueTypeScalar || m != nil && m.Card == parser.CardOneToMany {
		out, other = other, out
	}
	out.varies = out.varies || other.varies || n.Op.IsComparisonOperator() || n.Op.IsSetOperator()
	if m == nil {
		return out
	}
	e.live += out.series*out.labelBytes() + other.series*other.labelBytes() // signatures
	if n.Op == parser.LOR {
		out.series += other.series
		out.include(other)
	} else if !n.Op.IsSetOperator() {
		partners, copied := 1.0, other.grouped(m.Include, true)
		if other.varies {
			partners = min(g.steps(), other.grouped(m.MatchingLabels, !m.On).series)
		}
		e.live += out.series * partners * (seriesBytes + 2*out.labelBytes() + other.labelBytes()) // a cache of the matched pairs
		out.series *= min(partners, copied.series)
		maps.Copy(out.labels, copied.labels)
	}
	return out
}

// call returns a function's value, from that of its vector argument.
func (e *estimate) call(n *parser.Call, in shape, g grid) shape {
	switch n.Func.Name {
	case "scalar":
		return shape{series: 1, labels: map[string]labelShape{}}
	case "absent", "absent_over_time":
		e.kept += g.steps() * pointBytes
		in = shape{1, map[string]labelShape{}, true}
		for _, m := range slices.Concat(parser.ExtractSelectors(n.Args[0])...) {
			if m.Type == labels.MatchEqual {
				in.labels[m.Name] = labelShape{1, max(in.labels[m.Name].length, float64(len(m.Value)))}
			}
		}
	case "histogram_quantile", "quantile_over_time":
		if _, constant := unwrapped(n.Args[0]).(*parser.NumberLiteral); !constant {
			e.kept += g.steps() * 2 * stepBytes // a warning for each invalid quantile
		}
	case "clamp": // it drops all series while its minimum exceeds its maximum
		in.varies = true
	case "label_replace":
		name, template, from := literal(n.Args[1]), literal(n.Args[2]), in.labels[literal(n.Args[3])]
		length := float64(len(template)) + float64(strings.Count(template, "$"))*from.length
		in.labels[name] = labelShape{in.labels[name].values + from.values + 1, max(in.labels[name].length, length)}
	case "label_join":
		to := labelShape{values: 1}
		for _, arg := range n.Args[3:] {
			from := in.labels[literal(arg)]
			to = labelShape{to.values * max(1, from.values), to.length + from.length + float64(len(literal(n.Args[2])))}
		}
		in.labels[literal(n.Args[1])] = to
	}
	return in
}

// unwrapped returns an argument as it was written. The engine has already removed its parentheses.
func unwrapped(arg parser.Expr) parser.Expr {
	if n, ok := arg.(*parser.StepInvariantExpr); ok {
		return n.Expr
	}
	return arg
}

func literal(arg parser.Expr) string { return unwrapped(arg).(*parser.StringLiteral).Val }
