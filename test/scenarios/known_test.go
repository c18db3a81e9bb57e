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

var (
	lost   = []oracle.Law{oracle.Available, oracle.Harmless}
	astray = []oracle.Law{oracle.AsRuled, oracle.Sticky}
)

var knownFailures = []known{
	// Envoy takes the server's close of an upgraded connection for a reset.
	{"a WebSocket loses the bytes in flight if its server closes it", lost, func(v oracle.Violation, _ oracle.Expectation) bool {
		return v.Flow.Abrupt && v.Flow.Bytes > 16<<10
	}},
	{"four such closes in a row eject the server for a moment", astray, func(v oracle.Violation, _ oracle.Expectation) bool {
		return slices.ContainsFunc(v.State.Flows, func(f scenario.Flow) bool {
			return f.Abrupt && f.From == v.Flow.From && f.Port == v.Flow.Port
		})
	}},
	{"TCP, retries and timeouts do not get past a broken application", lost, func(v oracle.Violation, e oracle.Expectation) bool {
		return e.Degraded && (!v.Flow.Kind.HTTP() || e.Route.Retries != nil || e.Route.TimeoutMs > 0) &&
			slices.ContainsFunc(v.State.Pods, func(p scenario.Pod) bool { return !v.State.Up(p.Part(scenario.App)) })
	}},
}

func isKnown(v oracle.Violation) bool {
	var e oracle.Expectation
	if v.Flow.Name != "" {
		e = oracle.Expect(v.State, v.Flow)
	}
	return slices.ContainsFunc(knownFailures, func(k known) bool { return slices.Contains(k.laws, v.Law) && k.applies(v, e) })
}
