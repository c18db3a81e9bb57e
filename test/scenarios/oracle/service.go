package oracle

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// This file has the laws on what clients get, from operations/failures.md. Its limits separate the manual's 1 s of detection
// from its 8 s of waiting, with room for a slow machine. Benchmarks measure the times themselves.
const (
	// reaction is how long new calls may go on meeting a fault.
	reaction = 3 * time.Second
	// slow is a delay that only a timeout explains.
	slow = 6 * time.Second
	// ejection is how long a rule's outlier detection may avoid a pod that has recovered.
	ejection = 40 * time.Second
	// What a sidecar and an ingress gateway keep of a body for a retry.
	sidecarBuffer, gatewayBuffer = 1 << 20, 32 << 10
)

// service returns the law that a call's result breaks, if any.
func (j *judge) service(c Call) Law {
	first, last := j.span(c.Start, c.End)
	if slices.ContainsFunc(j.Steps[last].After.Rules, func(r scenario.Rule) bool { return r.Destination.Outliers }) {
		earlier, _ := j.span(c.Start.Add(-ejection), c.End)
		if !every(j.outlook(c.Flow, earlier, last), func(e Expectation) bool { return !e.Degraded() && e.Verdict != Open }) {
			first = earlier
		}
	}
	outlook := j.outlook(c.Flow, first, last)
	if !j.promised(c, first, last) {
		return ""
	}
	j.tally.Promised++
	degraded := slices.ContainsFunc(outlook, Expectation.Degraded)
	if degraded {
		j.tally.UnderFault++
	}
	timedOut := c.Err != "" && (c.Status == http.StatusGatewayTimeout || j.metTimeout(c, first, last))
	switch {
	case c.Err == "" && !slices.ContainsFunc(outlook, func(e Expectation) bool { return slices.Contains(e.Servers, c.Server) }):
		return j.unlessBusy(c, AsRuled)
	case c.Err == "" && (c.Stalled || c.Flow.Doomed() || c.delay() < slow), timedOut && c.Stalled:
		return ""
	case degraded:
		return j.underFault(c, outlook, last, timedOut)
	case c.Err == "" || timedOut:
		return j.unlessBusy(c, Brief)
	case slices.ContainsFunc(outlook, func(e Expectation) bool { return e.Held }):
		return Voluntary
	}
	return Harmless
}

// promised reports whether a sound endpoint could serve a call in every state of its span.
func (j *judge) promised(c Call, first, last int) bool {
	outlook := j.outlook(c.Flow, first, last)
	held := slices.ContainsFunc(outlook, func(e Expectation) bool { return e.Held })
	for i, s := range j.Steps[first : last+1] {
		// Calls that have moved meet a new policy before their cluster hears of it.
		if slices.Contains(s.Unsettled, c.Flow.Name) || i > 0 && (c.Stalled && closes(s, c.Flow) || held && s.Event.Rule != nil) {
			return false
		}
	}
	return every(outlook, func(e Expectation) bool { return e.Verdict == Served })
}

// metTimeout reports whether a call took as long as some route for its port allows.
func (h History) metTimeout(c Call, first, last int) bool {
	return slices.ContainsFunc(h.states(first, last), func(s scenario.State) bool {
		return slices.ContainsFunc(s.Rules, func(r scenario.Rule) bool {
			timeout := time.Duration(r.Route.TimeoutMs) * time.Millisecond
			return r.Service == c.Flow.To && r.Route.Port == c.Flow.Port && timeout > 0 && c.End.Sub(c.Start) >= timeout
		})
	})
}

// underFault judges a call that failed or was slow, although only some of its endpoints had a fault.
func (j *judge) underFault(c Call, outlook []Expectation, last int, timedOut bool) Law {
	broken := map[scenario.Target]bool{}
	for _, e := range outlook {
		for _, t := range e.Broken {
			broken[t] = true
		}
	}
	for _, s := range j.states(j.span(c.Start, c.End)) {
		for t := range broken {
			if _, _, part := t.Split(); timedOut && part == scenario.App && s.Faults[t] == scenario.Hang {
				return "" // each ejection of a hung application ends
			}
		}
	}
	// A GET is not retried once its response has begun. A second fault can use up its one repetition, or its client's patience.
	twice := len(broken) > 1 && (len(j.Receipts[c.ID]) > 0 || c.delay() >= slow)
	if c.Err != "" && c.Flow.Kind == loadgen.CallGet && c.Status != http.StatusOK && !timedOut && !twice {
		return Available
	}
	step := j.disturbance(c.Flow, last)
	large := c.Flow.Post() && (c.Flow.Bytes > sidecarBuffer || c.Flow.From == scenario.Ingress && c.Flow.Bytes > gatewayBuffer)
	if c.Start.Before(j.Steps[step].Done.Add(reaction)) || (c.Err == "" || timedOut || large) && j.firstToMeet(c, step, len(broken)) {
		j.tally.NearFault++
		return ""
	}
	return j.unlessBusy(c, Brief)
}

// disturbance returns the last step, up to a given one, that put a fault in a flow's way.
func (h History) disturbance(f scenario.Flow, step int) int {
	for ; step > 0; step-- {
		before, during := h.Steps[step-1].After, h.Steps[step].During
		known := Expect(before, f).Broken
		// A proxy may not have followed the last events, so a new fault counts even if the flow would no longer meet it.
		for t := range during.Faults {
			if _, _, part := t.Split(); before.Up(t) && part != scenario.ControlPlane && part != scenario.Readers {
				return step
			}
		}
		if !every(Expect(during, f).Broken, func(t scenario.Target) bool { return slices.Contains(known, t) }) {
			return step
		}
	}
	return 0
}

// firstToMeet reports whether a call is in one of its flow's first bursts since a step. A proxy without a connection to a
// peer learns of its fault only from the first call to it, however late that comes.
func (j *judge) firstToMeet(c Call, step, faults int) bool {
	key := fmt.Sprint(c.Flow.Name, " ", step)
	bursts := j.bursts[key]
	if n := len(bursts); n == 0 || c.Start.Sub(bursts[n-1]) > reaction {
		j.bursts[key] = append(bursts, c.Start)
	}
	return len(j.bursts[key]) <= faults
}

// unlessBusy returns the law, unless the machine was so slow that agents may have suspected healthy peers, or reacted late.
func (j *judge) unlessBusy(c Call, law Law) Law {
	if j.hesitated(c.Start.Add(-Grace), c.End) {
		j.tally.Busy++
		return ""
	}
	return law
}

// hesitated reports whether a call between two times was late, although no peer was silent for long enough to explain that.
func (j *judge) hesitated(from, to time.Time) bool {
	return slices.ContainsFunc(j.Calls, func(c Call) bool {
		if c.Err != "" || c.Stalled || c.Session || c.Flow.Doomed() || c.End.Before(from) || c.Start.After(to) {
			return false
		}
		if c.delay() < hesitation || c.delay() >= slow {
			return false
		}
		// Calls that wait on one connection all end with its timeout, however late they began.
		sameTimeout := func(o Call) bool {
			return !o.Stalled && !o.Session && o.delay() >= slow && o.End.Sub(c.End).Abs() < hesitation
		}
		if slices.ContainsFunc(j.Calls, sameTimeout) && j.degraded(c) {
			return false
		}
		// A call also ends early if its silent peer returns.
		return !slices.ContainsFunc(j.Steps, func(s Step) bool {
			return s.Event.Do == scenario.Restore && c.Start.Before(s.Done) && c.End.After(s.Began)
		})
	})
}

func (j *judge) degraded(c Call) bool {
	first, last := j.span(c.Start, c.End)
	return slices.ContainsFunc(j.outlook(c.Flow, first, last), Expectation.Degraded)
}

// move finds a user who went from one pod to another, although the pods and the hash stayed the same.
func (j *judge) move(before, c Call) string {
	if before.Server == "" || before.Server == c.Server {
		return ""
	}
	first, last := j.span(before.Start, c.End)
	outlook := j.outlook(c.Flow, first, last)
	same := every(outlook, func(e Expectation) bool {
		return e.Verdict == Served && e.Sticky != "" && e.Sticky == outlook[0].Sticky
	})
	if !same || j.hesitated(before.Start.Add(-Grace), c.End) {
		return ""
	}
	return fmt.Sprintf("%s moved from %s to %s in call %d", c.User, before.Server, c.Server, c.ID)
}
