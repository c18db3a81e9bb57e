//go:build e2e

package scenarios

import (
	"slices"

	"isthmus.dev/isthmus/test/scenarios/oracle"
)

// known is a failure that is understood and not fixed yet. Describe it in a comment, keep its predicate narrow, and remove it
// with the fix.
type known struct {
	laws    []oracle.Law
	applies func(v oracle.Violation, e oracle.Expectation) bool
}

var knownFailures = []known{
	// Envoy takes a server's close of a WebSocket for a reset. On a shared connection, that discards the bytes in flight.
	{
		[]oracle.Law{oracle.Available, oracle.Harmless, oracle.Brief, oracle.Voluntary},
		func(v oracle.Violation, _ oracle.Expectation) bool { return v.Flow.Abrupt },
	},
}

func isKnown(v oracle.Violation) bool {
	var e oracle.Expectation
	if v.Flow.Name != "" {
		e = oracle.Expect(v.State, v.Flow)
	}
	return slices.ContainsFunc(knownFailures, func(k known) bool { return slices.Contains(k.laws, v.Law) && k.applies(v, e) })
}
