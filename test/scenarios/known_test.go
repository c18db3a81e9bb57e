package scenarios

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/test/internal/traffic"
	"isthmus.dev/isthmus/test/scenarios/internal/oracle"
)

// known is a failure that is understood and not fixed yet. Describe it in a comment, keep its predicate narrow, and remove it
// with the fix.
type known struct {
	laws    []oracle.Law
	applies func(v oracle.Violation, e oracle.Expectation) bool
}

var knownFailures = []known{
	// Envoy does not repeat a close_notify that meets a full send buffer, which holds 69 kB at first. See docs/limitations.md.
	{[]oracle.Law{oracle.Available, oracle.Harmless, oracle.Brief, oracle.Voluntary}, lacksOnlyTheClose},
}

// lacksOnlyTheClose accepts one call of a flow during an event, because the fault is rare.
func lacksOnlyTheClose(v oracle.Violation, _ oracle.Expectation) bool {
	single := !strings.HasSuffix(v.Detail, " such calls)")
	return single && !v.Flow.Kind.HTTP() && v.Flow.Bytes > 64<<10 && strings.Contains(v.Detail, traffic.NoClose) &&
		(strings.Contains(v.Detail, "i/o timeout") || v.Flow.Kind == traffic.CallSend)
}

func isKnown(v oracle.Violation) bool {
	var e oracle.Expectation
	if v.Flow.Name != "" {
		e = oracle.Expect(v.State, v.Flow)
	}
	return slices.ContainsFunc(knownFailures, func(k known) bool { return slices.Contains(k.laws, v.Law) && k.applies(v, e) })
}
