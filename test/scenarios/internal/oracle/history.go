package oracle

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/test/internal/traffic"
	"isthmus.dev/isthmus/test/scenarios/internal/scenario"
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
	Reported  Law = "check reports a fault that makes traffic fail"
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
	// Done is when the event's command returned, and Settled when the flows had been verified.
	Began, Done, Settled time.Time
	// Unsettled names the flows that were not seen to meet their expectation.
	Unsettled []string
}

// Call is one call as it ran.
type Call struct {
	traffic.Outcome
	Flow       scenario.Flow
	User       string
	Stalled    bool
	Start, End time.Time
}

// Receipt is what a server saw, and when the test heard of it.
type Receipt struct {
	traffic.Receipt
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
		if !s.Settled.IsZero() && s.Settled.Before(from) && s.Done.Add(Grace).Before(from) {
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

// Judge applies the laws that hold for every single call. It reports each law once for each flow and event.
func (h History) Judge() (violations []Violation) {
	seen := map[string]bool{}
	report := func(law Law, step int, f scenario.Flow, detail string) {
		if key := fmt.Sprint(law, step, f.Name); detail != "" && !seen[key] {
			seen[key] = true
			violations = append(violations, Violation{law, step, h.Steps[step].Event, h.Steps[step].After, f, detail})
		}
	}
	if len(h.Receipts[0]) > 0 {
		report(Intact, len(h.Steps)-1, scenario.Flow{}, h.Receipts[0][0].Server+" received bytes that no call sent")
	}
	homes := map[string]Call{} // by flow and user
	for _, c := range h.Calls {
		first, last := h.span(c.Start, c.End)
		report(Denied, last, c.Flow, h.trespass(c))
		report(Intact, last, c.Flow, h.corruption(c))
		report(Once, last, c.Flow, h.repetition(c, h.states(first, last)))
		// A failure can take long, so blame the event that the call met first.
		_, met := h.span(c.Start, c.Start.Add(min(c.End.Sub(c.Start), time.Second)))
		if c.Err != "" && h.protected(c, first, last) {
			report(Harmless, met, c.Flow, fmt.Sprintf("call %d failed after %v: %s", c.ID, c.End.Sub(c.Start).Round(time.Millisecond), c.Err))
		}
		if c.Err == "" {
			report(Sticky, met, c.Flow, h.move(homes[c.Flow.Name+c.User], c))
			homes[c.Flow.Name+c.User] = c
		}
	}
	return violations
}

func (h History) trespass(c Call) string {
	for _, r := range h.Receipts[c.ID] {
		admitted := func(s scenario.State) bool {
			p := s.Pod(r.Server)
			return p.Name != "" && Admits(s, c.Flow, p, r.Path)
		}
		if r.Stage == traffic.Begun && !slices.ContainsFunc(h.states(h.span(c.Start, r.At)), admitted) {
			return fmt.Sprintf("call %d reached %s with path %q", c.ID, r.Server, r.Path)
		}
	}
	return ""
}

func (h History) corruption(c Call) string {
	if i := slices.IndexFunc(h.Receipts[c.ID], func(r Receipt) bool { return r.Stage == traffic.Corrupt }); i >= 0 {
		return fmt.Sprintf("%s received wrong bytes in call %d", h.Receipts[c.ID][i].Server, c.ID)
	}
	if c.Corrupt && len(h.Receipts[c.ID]) > 0 { // a proxy may refuse a connection with an HTTP response
		return fmt.Sprintf("the response to call %d: %s", c.ID, c.Err)
	}
	return ""
}

// repetition finds a POST or a TCP message that reached applications twice, although no rule asked for that.
func (h History) repetition(c Call, states []scenario.State) string {
	var servers []string
	for _, r := range h.Receipts[c.ID] {
		if r.Stage == traffic.Complete {
			servers = append(servers, r.Server)
		}
	}
	if len(servers) < 2 || c.Flow.Kind == traffic.CallGet || c.Flow.Kind == traffic.CallWebSocket {
		return ""
	}
	allowed := 1
	for _, s := range states {
		for _, r := range s.Rules {
			switch route := r.Route; {
			case r.Service != c.Flow.To || route.Port != c.Flow.Port:
			case repeats(route.Retries, c.Flow):
				return ""
			case route.Mirror != "":
				allowed = 2
			}
		}
	}
	if len(servers) <= allowed {
		return ""
	}
	return fmt.Sprintf("call %d arrived at %v", c.ID, servers)
}

// repeats reports whether a retry policy covers a request that has reached an application.
func repeats(r *scenario.Retries, f scenario.Flow) bool {
	if r == nil || r.Attempts == 0 {
		return false
	}
	unavailable := r.On == "" || strings.Contains(r.On, "unavailable") // a status of gRPC, and in the default list
	return strings.Contains(r.On, "5xx") || strings.Contains(r.On, "gateway-error") || unavailable && f.Kind == traffic.CallGRPC
}

// protected reports whether the manual promises that a call succeeds: no fault touched its flow while it ran.
func (h History) protected(c Call, first, last int) bool {
	if c.Start.Before(h.Steps[0].Settled) {
		return false
	}
	for i, s := range h.Steps[first : last+1] {
		// Some changes close connections that are still open 30 s later.
		changed := i > 0 && (s.Event.Rule != nil || s.Event.Do == scenario.Rotate)
		if slices.Contains(s.Unsettled, c.Flow.Name) && (i == 0 || i < last-first) || c.Stalled && changed {
			return false
		}
	}
	return !slices.ContainsFunc(h.states(first, last), func(s scenario.State) bool {
		e := Expect(s, c.Flow)
		timeout := time.Duration(e.Route.TimeoutMs) * time.Millisecond
		timedOut := timeout > 0 && (c.Status == http.StatusGatewayTimeout || c.End.Sub(c.Start) >= timeout)
		return e.Verdict != Served || e.Degraded || timedOut
	})
}

// move finds a user who went from one pod to another, although the pods and the hash stayed the same.
func (h History) move(before, c Call) string {
	if before.Server == "" || before.Server == c.Server || before.Start.Before(h.Steps[0].Settled) {
		return ""
	}
	first, last := h.span(before.Start, c.End)
	sticky := Expect(h.Steps[last].After, c.Flow).Sticky
	changed := slices.ContainsFunc(h.states(first, last), func(s scenario.State) bool {
		e := Expect(s, c.Flow)
		return e.Verdict != Served || e.Sticky != sticky
	})
	if sticky == "" || changed {
		return ""
	}
	for _, o := range h.Calls {
		near := o.End.After(before.Start.Add(-Grace)) && o.Start.Before(c.End)
		if near && o.Flow.From == c.Flow.From && o.Err == "" && !o.Stalled && o.End.Sub(o.Start) > hesitation+o.Flow.Pauses() {
			return ""
		}
	}
	return fmt.Sprintf("%s moved from %s to %s in call %d", c.User, before.Server, c.Server, c.ID)
}
