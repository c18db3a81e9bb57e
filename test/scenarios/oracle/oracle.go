// Package oracle is a model of the mesh, written from the manual. It predicts what becomes of a flow's calls, and
// judges a run by its laws. It imports nothing from the product, so that it cannot share the product's mistakes.
//
// Where the manual leaves a result open, the model predicts nothing, and only the laws of safety apply.
package oracle

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// Verdict is what must become of a flow's calls once an event has settled.
type Verdict string

// The verdicts.
const (
	Open    Verdict = "open"
	Served  Verdict = "served"
	Refused Verdict = "refused"
	// Down calls fail, at once or after a wait, because of a fault.
	Down Verdict = "down"
	// Partial is for a split that serves some of its Shares, and fails the others.
	Partial Verdict = "partial"
)

// Expectation is the model's prediction for one flow in one state.
type Expectation struct {
	Verdict Verdict
	// Why is the reason for the verdict Open.
	Why string
	// Status is the response to a refused GET or POST, if the manual names one.
	Status int
	// Servers may serve the calls. At least one pod of each list in Shares serves some.
	Servers []string
	Shares  [][]string
	// Path and Tag are what the server sees.
	Path, Tag string
	// Sticky is not empty if each user stays with one pod. A user keeps that pod for as long as Sticky is the same.
	Sticky string
	// Broken has the faults, present or Stale, of the caller and of the paths to the pods that it would use.
	Broken []scenario.Target
	// Held is set if only policies keep a drain or spill-over from moving the calls.
	Held bool
	// Allowed are the only pods that may ever receive a call, whatever fails. It is valid if Routed is set.
	Allowed []string
	Routed  bool

	// Route and Destination are the rules that apply.
	Route       scenario.Route
	Destination scenario.Destination
}

// Degraded reports whether a fault affects the flow.
func (e Expectation) Degraded() bool { return len(e.Broken) > 0 }

func open(why string) Expectation { return Expectation{Verdict: Open, Why: why} }

// caller is who makes a flow's calls. A plaintext caller has only a cluster.
type caller struct{ cluster, namespace, account, zone string }

func callerOf(s scenario.State, f scenario.Flow) (c caller, proxy scenario.Target) {
	switch f.From {
	case scenario.Ingress:
		return caller{scenario.East, scenario.System, scenario.Ingress, ""}, scenario.Of(scenario.East, scenario.Ingress)
	case scenario.Plaintext:
		return caller{cluster: s.Pod(f.To).Cluster}, ""
	}
	p := s.Pod(f.From)
	return caller{p.Cluster, p.Namespace, p.Name, p.Zone}, p.Part(scenario.Sidecar)
}

// model answers questions about one flow in one state.
type model struct {
	scenario.State
	flow   scenario.Flow
	caller caller
}

// Expect predicts what becomes of a flow's calls.
func Expect(s scenario.State, f scenario.Flow) Expectation {
	c, proxy := callerOf(s, f)
	m := model{s, f, c}
	switch {
	case !s.Up(proxy):
		return Expectation{Verdict: Down, Broken: []scenario.Target{proxy}}
	case s.Evicted[c.cluster]:
		return open("the caller's cluster is evicted")
	case f.From == scenario.Plaintext:
		p := s.Pod(f.To)
		e := Expectation{Verdict: Down, Servers: []string{p.Name}, Path: f.Path()}
		if e.Broken = scenario.Filter(m.path(p), func(t scenario.Target) bool { return !s.Up(t) }); !e.Degraded() {
			e.Verdict = m.admission([]scenario.Pod{p}, e.Path)
		}
		return e
	case s.Unsure && (s.Clusters > 1 || !s.Up(scenario.Of(c.cluster, scenario.ControlPlane))):
		return open("a fault has interrupted a change")
	}
	return m.routed()
}

// routed follows a call from the caller's proxy to the pods.
func (m model) routed() Expectation {
	service := m.Service(m.flow.To)
	_, entered := m.Stored(m.caller.cluster, scenario.Rule{Kind: scenario.ServiceEntry, Namespace: service.Namespace, Service: service.Name})
	if m.hides(service.Namespace) || m.flow.By == scenario.Entry && !entered {
		return Expectation{Verdict: Refused}
	}
	rule, found, certain := m.route(service)
	switch {
	case !certain:
		return open("several routes may apply")
	case m.flow.From == scenario.Ingress && (!found || rule.Route.NoGrant && rule.Route.Reply == 0):
		return Expectation{Verdict: Refused}
	}
	e := Expectation{Verdict: Served, Path: m.flow.Path(), Route: rule.Route}
	if !found || !matches(rule.Route.Match, m.flow, e.Path) {
		e.Route = scenario.Route{Backends: []scenario.Backend{{Service: service.Name, Weight: 100}}}
	}
	if e.Route.Reply != 0 || rule.Route.NoGrant {
		return Expectation{Verdict: Refused, Status: e.Route.Reply}
	}
	if e.Route.Rewrite {
		e.Path = scenario.RewrittenPath
	}
	if e.Route.Tag {
		e.Tag = scenario.Tag
	}
	if m.flow.Doomed() && e.Route.Mirror != "" {
		return open("a mirror's receipt looks like the server's")
	}
	e.Routed = true
	e.Allowed = names(scenario.Filter(m.Pods, func(p scenario.Pod) bool { return p.Service != "" && p.Service == e.Route.Mirror }))
	var verdicts []Verdict
	for _, b := range e.Route.Backends {
		if b.Weight > 0 {
			verdicts = append(verdicts, m.balance(&e, rule, b))
		}
	}
	switch {
	case len(slices.Compact(slices.Clone(verdicts))) == 1:
		e.Verdict = verdicts[0]
	case slices.Contains(verdicts, Open):
		e.Verdict = Open
	case !slices.Contains(verdicts, Served):
		e.Verdict = Down
	case len(e.Shares) > 0:
		e.Verdict = Partial
	default:
		e.Verdict, e.Why = Open, "only a small share is served"
	}
	return e
}

func matches(match scenario.Match, f scenario.Flow, path string) bool {
	switch match {
	case scenario.ByPath:
		return path == scenario.MarkedPath
	case scenario.ByHeader:
		return f.Marked
	case scenario.ByMethod:
		return f.Post()
	}
	return true
}

// Check compares one call with the expectation, and describes the difference.
func (e Expectation) Check(f scenario.Flow, o loadgen.Outcome) (Law, string) {
	// A client that is still writing may miss an early response.
	request := f.Kind == loadgen.CallGet || f.Kind == loadgen.CallPost && o.Status != 0
	switch {
	case e.Verdict == Refused && o.Err == "":
		return AsRuled, fmt.Sprintf("%s served a call that the rules refuse", o.Server)
	case e.Verdict == Refused && request && e.Status != 0 && o.Status != e.Status:
		return AsRuled, fmt.Sprintf("got %q, want status %d", o.Err, e.Status)
	case e.Verdict != Served && (e.Verdict != Partial || o.Err != ""):
		return "", ""
	case o.Err != "" && e.Held:
		return Voluntary, fmt.Sprintf("%s, although %v allow it", o.Err, e.Servers)
	case o.Err != "":
		return Available, fmt.Sprintf("%s, although %v can serve it", o.Err, e.Servers)
	case !slices.Contains(e.Servers, o.Server):
		return AsRuled, fmt.Sprintf("%s served the call, want one of %v", o.Server, e.Servers)
	case o.Path != e.Path || o.Tag != e.Tag:
		return AsRuled, fmt.Sprintf("the server saw path %q and tag %q, want %q and %q", o.Path, o.Tag, e.Path, e.Tag)
	}
	return "", ""
}

// CheckSpread judges how a series of served calls was balanced. The earlier calls had the same Sticky.
func (e Expectation) CheckSpread(earlier, calls []Call) (Law, string) {
	homes := map[string]string{}
	for _, c := range slices.Concat(earlier, calls) {
		if home, seen := homes[c.User]; e.Sticky != "" && seen && home != c.Server {
			return Sticky, fmt.Sprintf("%s was served by %s and by %s", c.User, home, c.Server)
		}
		homes[c.User] = c.Server
	}
	for _, share := range e.Shares {
		if !slices.ContainsFunc(calls, func(c Call) bool { return slices.Contains(share, c.Server) }) {
			return AsRuled, fmt.Sprintf("%v served none of %d calls", share, len(calls))
		}
	}
	return "", ""
}

// Outage reports whether only faults that the mesh can see stand between a flow and its servers.
func Outage(s scenario.State, f scenario.Flow) bool {
	for t, fault := range s.Faults {
		// A hung TCP server looks like an idle one.
		if _, _, part := t.Split(); fault == scenario.Hang && part == scenario.App && !f.Kind.HTTP() {
			return false
		}
	}
	mended := s
	mended.Faults, mended.Stale = nil, nil
	e := Expect(s, f)
	return e.Verdict != Served && e.Verdict != Refused && e.Degraded() && Expect(mended, f).Verdict == Served
}
