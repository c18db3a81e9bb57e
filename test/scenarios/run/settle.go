package run

import (
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/oracle"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// settle verifies every flow against its expectation, and returns the flows for which that did not succeed.
func (r *runner) settle(steps []oracle.Step) (unsettled []string) {
	// A flow that has broken a law would cost a deadline at every event.
	flows := scenario.Filter(r.state.Flows, func(f scenario.Flow) bool {
		return !slices.ContainsFunc(r.violations, func(v oracle.Violation) bool { return v.Flow.Name == f.Name }) &&
			!r.known(r.violation(oracle.Available, f, ""))
	})
	var settled sync.Map
	var all sync.WaitGroup
	for _, f := range flows {
		all.Go(func() { settled.Store(f.Name, r.settleFlow(f, steps)) })
	}
	all.Wait()
	for _, f := range r.state.Flows {
		if ok, _ := settled.Load(f.Name); ok != true {
			unsettled = append(unsettled, f.Name)
		}
	}
	return unsettled
}

// settleFlow sends series of calls until a whole series meets the expectation. Later series are longer and further
// apart, so that a flow of which a part fails does not pass by luck.
func (r *runner) settleFlow(f scenario.Flow, steps []oracle.Step) bool {
	e := oracle.Expect(r.state, f)
	source, step := r.load.sources[f.Name], r.steps[len(r.steps)-1]
	rehashes := func(s oracle.Step) bool { return s.Event.Rule != nil || oracle.Expect(s.After, f).Sticky != e.Sticky }
	if e.Verdict != oracle.Served || e.Sticky != source.sticky || slices.ContainsFunc(steps, rehashes) {
		source.sticky, source.verified = e.Sticky, nil
	}
	if e.Verdict == oracle.Open || e.Verdict == oracle.Down {
		return true // calls may wait for long; the history shows where they went
	}
	if e.Sticky != "" && source.verified == nil {
		// A series also passes while the hash table still lacks a pod, and later series must agree with the first.
		time.Sleep(time.Until(step.Done.Add(oracle.Grace)))
	}
	end := time.Now().Add(r.Deadline)
	for n, pause := 1, 200*time.Millisecond; ; n, pause = n+1, min(2*pause, r.Deadline/6) {
		last := time.Now().After(end)
		law, detail := r.series(f, e, min(n+1, 6))
		if law == "" {
			return true
		}
		if last || r.known(r.violation(law, f, "")) {
			r.violate(law, f, detail)
			return false
		}
		if n == 4 {
			r.t.Logf("%s is slow to settle: %s", f.Name, detail)
		}
		time.Sleep(pause)
	}
}

// series sends rounds of one call for each user, and returns the first difference from the expectation.
func (r *runner) series(f scenario.Flow, e oracle.Expectation, rounds int) (oracle.Law, string) {
	if e.Verdict != oracle.Served && f.Kind == loadgen.CallSend {
		return "", "" // it would take the client's whole patience; the history shows what got through
	}
	// A broken endpoint is ejected for up to 2 s at a time, and a series must not fit into that.
	var pause time.Duration
	if e.Degraded() && e.Verdict == oracle.Served {
		pause = 2500 * time.Millisecond / time.Duration(rounds-1)
	}
	calls := make([]oracle.Call, rounds*users)
	size := users
	if e.Verdict == oracle.Partial { // each round can take the client's whole patience
		size = len(calls)
	}
	for i, round := range slices.Collect(slices.Chunk(calls, size)) {
		time.Sleep(pause * time.Duration(min(i, 1)))
		copy(round, r.load.burst(f, size))
		for _, c := range round {
			if law, detail := e.Check(f, c.Outcome); law != "" {
				return law, detail
			}
		}
	}
	source := r.load.sources[f.Name]
	law, detail := e.CheckSpread(source.verified, calls)
	if law == "" {
		source.verified = calls
	}
	return law, detail
}
