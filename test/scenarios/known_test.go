package scenarios

import (
	"slices"

	"isthmus.dev/isthmus/test/scenarios/internal/oracle"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
)

// known is a failure that is understood and not fixed yet. Keep its predicate narrow, and remove it with the fix.
type known struct {
	behaviour string
	laws      []oracle.Law
	applies   func(v oracle.Violation, e oracle.Expectation) bool
}

var knownFailures = []known{
	// Envoy closes a shared connection above 33 cancelled streams per second. The previous release retries a GET often enough.
	{"cancelled attempts end other users' requests", []oracle.Law{oracle.Harmless, oracle.Lasting}, besideRetryStorm},
}

func besideRetryStorm(v oracle.Violation, _ oracle.Expectation) bool {
	return v.State.Older != "" && slices.ContainsFunc(v.State.Flows, func(f scenario.Flow) bool {
		return f.Drop && !f.Post() && f.From == v.Flow.From && f.To == v.Flow.To && f.Port == v.Flow.Port
	})
}

func isKnown(v oracle.Violation) bool {
	var e oracle.Expectation
	if v.Flow.Name != "" {
		e = oracle.Expect(v.State, v.Flow)
	}
	return slices.ContainsFunc(knownFailures, func(k known) bool { return slices.Contains(k.laws, v.Law) && k.applies(v, e) })
}
