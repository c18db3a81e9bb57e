package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// Law is a promise of the manual.
type Law string

// The laws.
const (
	Denied    Law = "a denied caller never gets through"
	Encrypted Law = "nothing crosses clusters in plaintext"
	Available Law = "a call succeeds if a healthy, reachable endpoint may serve it"
	AsRuled   Law = "calls go where the rules send them"
	Harmless  Law = "a harmless event loses nothing"
	Sticky    Law = "a user stays with a pod"
	Intact    Law = "bytes arrive unchanged"
	Once      Law = "a POST arrives at most once"
	NoCrash   Law = "no process crashes"
	Accepted  Law = "no proxy rejects its configuration"
	Converges Law = "everything converges when the faults end"
	Reported  Law = "check names the component that is broken"
	Listed    Law = "a problem names the destination of calls that keep failing"
	Cleared   Law = "no problem names a service two minutes after the last failure"
	Brief     Law = "calls fail or are slow only near a fault"
	Repeated  Law = "a request is repeated once, or as often as its route allows"
	Bounded   Law = "no call crosses a boundary"
	Unused    Law = "a pod without weight gets no call"
	Voluntary Law = "no drain or spill-over moves calls into a denial"
	Lasting   Law = "a session outlasts harmless events"
	Severed   Law = "an eviction closes every session with that cluster"
	Unmoved   Law = "a neutral change does not move calls"
	Counted   Law = "stat agrees with the servers"
	Visible   Law = "every client that a server saw is an edge, and no other client is"
	Gated     Law = "a rotation waits for a proxy that is down"
	Loaded    Law = "a run has enough traffic"
)

// Violation is a broken law.
type Violation struct {
	Law Law
	// Step is the number of the event, from 1. State is the one after it.
	Step  int
	Event scenario.Event
	State scenario.State
	// Flow is the zero value if the law is not about calls.
	Flow   scenario.Flow
	Detail string
}

func (v Violation) String() string {
	at := "at the start"
	if v.Step > 0 {
		at = fmt.Sprintf("at event %d (%s)", v.Step, v.Event)
	}
	if f := v.Flow; f.Name != "" {
		at += fmt.Sprintf(", %s (%s from %s to %s:%d)", f.Name, f.Kind, f.From, f.To, f.Port)
	}
	return fmt.Sprintf("%s: %s: %s", v.Law, at, v.Detail)
}

// Step is one event as it ran. The first step is the start, and has no event.
type Step struct {
	Event         scenario.Event
	During, After scenario.State
	// Done is when the event's command returned, and Settled when the flows were next verified.
	Began, Done, Settled time.Time
	// Unsettled names the flows that were not seen to meet their expectation.
	Unsettled []string
}

// Call is one call as it ran.
type Call struct {
	loadgen.Outcome
	Flow scenario.Flow
	User string
	// Stalled and Session calls stay open across events.
	Stalled, Session bool
	Start, End       time.Time
}

// delay returns how long the call took, less the pauses that it asked for.
func (c Call) delay() time.Duration { return c.End.Sub(c.Start) - c.Flow.Pauses() }

func (c Call) String() string {
	return fmt.Sprintf("call %d at %s took %v: %s", c.ID, c.Start.Format("15:04:05.000"), c.End.Sub(c.Start).Round(time.Millisecond),
		cmp.Or(c.Err, "served by "+c.Server))
}

// Receipt is what a server saw, and when the test heard of it.
type Receipt struct {
	loadgen.Receipt
	At time.Time
}

// History is the record of a run.
type History struct {
	Steps    []Step
	Calls    []Call
	Receipts map[int][]Receipt // by call
}

const (
	// Grace is how long after its command an event may still be on its way to proxies that no call has verified.
	Grace = 8 * time.Second
	// hesitation is a delay after which an agent may suspect a healthy peer, as happens on a busy machine.
	hesitation = 700 * time.Millisecond
)

// span returns the first and the last step whose state may have been in force between two times.
func (h History) span(from, to time.Time) (first, last int) {
	for i, s := range h.Steps {
		if !s.Settled.IsZero() && !s.After.Unsure && s.Settled.Before(from) && s.Done.Add(Grace).Before(from) {
			first = i
		}
		if s.Began.Before(to) {
			last = i
		}
	}
	return first, max(first, last)
}

func (h History) states(first, last int) []scenario.State {
	states := []scenario.State{h.Steps[first].After}
	for _, s := range h.Steps[first+1 : last+1] {
		states = append(states, s.During, s.After)
	}
	return states
}

// Tally counts what a run has put to the test.
type Tally struct {
	Calls int
	// Promised calls had a sound endpoint throughout. A fault affected those of UnderFault.
	Promised, UnderFault int
	// NearFault calls were failed or slow as the manual allows. Busy ones were excused because the whole machine was slow.
	NearFault, Busy int
	// Sessions had to stay open, and Severed ones had to be closed by an eviction.
	Sessions, Severed int
}

// judge is the state of one History.Judge.
type judge struct {
	History
	tally      Tally
	violations []Violation
	counts     []int // of the calls behind each violation
	outlooks   map[string][]Expectation
	// bursts has the times at which a flow began to meet a fault, by flow and step.
	bursts map[string][]time.Time
}

// Judge applies the laws that hold for every single call. It reports each law once for each flow and event, with a count.
func (h History) Judge() ([]Violation, Tally) {
	j := &judge{History: h, tally: Tally{Calls: len(h.Calls)}, outlooks: map[string][]Expectation{}, bursts: map[string][]time.Time{}}
	if len(h.Receipts[0]) > 0 {
		j.report(Intact, len(h.Steps)-1, scenario.Flow{}, h.Receipts[0][0].Server+" received bytes that no call sent")
	}
	homes := map[string]Call{} // by flow and user
	for _, c := range h.Calls {
		// A failure can take long, so blame the event that the call met first.
		_, met := h.span(c.Start, c.Start.Add(min(c.End.Sub(c.Start), time.Second)))
		_, last := h.span(c.Start, c.End)
		j.report(Denied, last, c.Flow, h.trespass(c))
		j.report(Intact, last, c.Flow, h.corruption(c))
		for _, apply := range []func(Call) (Law, string){j.stray, j.repetition, j.session, j.severed} {
			law, detail := apply(c)
			j.report(law, last, c.Flow, detail)
		}
		if c.Session || h.Steps[0].Settled.IsZero() || c.Start.Before(h.Steps[0].Settled) {
			continue
		}
		j.report(j.service(c), met, c.Flow, c.String())
		if c.Err == "" {
			j.report(Sticky, met, c.Flow, j.move(homes[c.Flow.Name+c.User], c))
			homes[c.Flow.Name+c.User] = c
		}
	}
	for _, f := range h.Steps[0].After.Flows {
		j.report(Loaded, len(h.Steps)-1, f, h.shortage(f))
	}
	for i, n := range j.counts {
		if n > 1 {
			j.violations[i].Detail += fmt.Sprintf(" (%d such calls)", n)
		}
	}
	return j.violations, j.tally
}

func (j *judge) report(law Law, step int, f scenario.Flow, detail string) {
	if law == "" || detail == "" {
		return
	}
	if i := slices.IndexFunc(j.violations, func(v Violation) bool { return v.Law == law && v.Step == step && v.Flow == f }); i >= 0 {
		j.counts[i]++
		return
	}
	j.violations = append(j.violations, Violation{law, step, j.Steps[step].Event, j.Steps[step].After, f, detail})
	j.counts = append(j.counts, 1)
}

// shortage finds a flow that made less than half of its scheduled calls.
func (h History) shortage(f scenario.Flow) string {
	scheduled := int(h.Steps[len(h.Steps)-1].Done.Sub(h.Steps[0].Done) / f.Interval())
	if made := len(scenario.Filter(h.Calls, func(c Call) bool { return c.Flow == f })); made < scheduled/2 {
		return fmt.Sprintf("%d calls of %d", made, scheduled)
	}
	return ""
}

// outlook returns a flow's expectation in each state of a span. A proxy can take a recovered or new pod for broken while the
// next one fails, so whatever has changed in the span is Stale in all of them.
func (j *judge) outlook(f scenario.Flow, first, last int) []Expectation {
	key := fmt.Sprint(f.Name, " ", first, last)
	if known, ok := j.outlooks[key]; ok {
		return known
	}
	states := j.states(first, last)
	stale, missed := map[scenario.Target]bool{}, map[scenario.MissedMove]bool{}
	for _, s := range states {
		maps.Copy(stale, s.Stale)
		maps.Copy(missed, s.Missed)
		for t, fault := range s.Faults {
			stale[t] = stale[t] || slices.ContainsFunc(states, func(o scenario.State) bool { return o.Faults[t] != fault })
		}
	}
	for _, s := range states {
		s.Stale, s.Missed = maps.Clone(stale), missed
		for _, p := range s.Pods {
			if states[0].Pod(p.Name) != p {
				s.Stale[p.Part(scenario.App)] = true
			}
		}
		j.outlooks[key] = append(j.outlooks[key], Expect(s, f))
	}
	return j.outlooks[key]
}
