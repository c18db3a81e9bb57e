package expression

import (
	"math"
	"time"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// Least is what a call must have for a condition to hold: an answer with this status or a higher one, or this time or a longer
// one. It is what an Envoy can find out before it tells anybody of the call. Both 0: nothing is known, any call may do.
type Least struct {
	Status, Milliseconds uint32
}

// none is a bound that no call reaches.
const none = math.MaxUint32

// bounds are alternatives: a call reaches one of the two.
type bounds struct{ status, milliseconds uint32 }

var anything = bounds{}

// leastOf finds what a condition needs at least.
func leastOf(e ast.Expr) Least {
	b := needs(e)
	if b.status == 0 || b.milliseconds == 0 {
		return Least{}
	}
	l := Least{Status: b.status, Milliseconds: b.milliseconds}
	if l.Status == none {
		l.Status = 0
	}
	if l.Milliseconds == none {
		l.Milliseconds = 0
	}
	return l
}

// needs finds bounds of which a call for which e is true reaches one.
func needs(e ast.Expr) bounds {
	if e.Kind() != ast.CallKind || len(e.AsCall().Args()) != 2 {
		return anything
	}
	call := e.AsCall()
	a, b := call.Args()[0], call.Args()[1]
	switch call.FunctionName() {
	case operators.LogicalAnd:
		// Both hold, so either says what is needed: the one that lets fewer calls through, as far as that can be told.
		x, y := needs(a), needs(b)
		if rank(y) > rank(x) {
			return y
		}
		return x
	case operators.LogicalOr:
		x, y := needs(a), needs(b)
		return bounds{min(x.status, y.status), min(x.milliseconds, y.milliseconds)}
	case operators.Greater, operators.GreaterEquals, operators.Equals:
		return compared(a, b, call.FunctionName() == operators.Greater)
	case operators.Less, operators.LessEquals:
		return compared(b, a, call.FunctionName() == operators.Less)
	}
	return anything
}

// rank orders bounds by how much they keep out: those with one alternative come before those with two.
func rank(b bounds) int {
	switch {
	case b.status == 0 || b.milliseconds == 0:
		return 0
	case b.status == none || b.milliseconds == none:
		return 2
	}
	return 1
}

// compared reads "attribute is at least value"; more says that it is more.
func compared(attribute, value ast.Expr, more bool) bounds {
	if attribute.Kind() != ast.SelectKind || attribute.AsSelect().Operand().Kind() != ast.IdentKind {
		return anything
	}
	switch attribute.AsSelect().Operand().AsIdent() + "." + attribute.AsSelect().FieldName() {
	case "response.code":
		if value.Kind() != ast.LiteralKind {
			return anything
		}
		if n, ok := value.AsLiteral().Value().(int64); ok && n > 0 && n < none-1 {
			if more {
				n++
			}
			return bounds{uint32(n), none}
		}
	case "request.duration":
		if value.Kind() != ast.CallKind || value.AsCall().FunctionName() != "duration" || value.AsCall().Args()[0].Kind() != ast.LiteralKind {
			return anything
		}
		text, _ := value.AsCall().Args()[0].AsLiteral().Value().(string)
		if d, err := time.ParseDuration(text); err == nil && d >= time.Millisecond && d.Milliseconds() < none {
			return bounds{none, uint32(d.Milliseconds())} // Envoy counts whole ones, down
		}
	}
	return anything
}
