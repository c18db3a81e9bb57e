package scenario

import (
	"slices"
)

// Reduce returns a smaller scenario for which fails is still true. Each try costs a demo, so it removes greedily:
// halves of a list first, single elements last. It stops when more returns false.
func Reduce(s *Scenario, fails func(*Scenario) bool, more func() bool) *Scenario {
	r := reducer{best: s, fails: fails, more: more}
	for _, parts := range []int{2, 4, 8, 64} {
		shorten(&r, parts, func(s *Scenario) *[]Event { return &s.Events })
		shorten(&r, parts, func(s *Scenario) *[]Rule { return &s.Rules })
		shorten(&r, parts, func(s *Scenario) *[]Flow { return &s.Flows })
		shorten(&r, when(parts > 2, parts), func(s *Scenario) *[]Pod { return &s.Pods })
	}
	return r.best
}

type reducer struct {
	best  *Scenario
	fails func(*Scenario) bool
	more  func() bool
	tried []string
}

// shorten splits a list into parts, and tries the scenario without each of them.
func shorten[T any](r *reducer, parts int, field func(*Scenario) *[]T) {
	if parts == 0 {
		return
	}
	size := (len(*field(r.best)) + parts - 1) / parts
	for i := 0; i < len(*field(r.best)) && r.more(); {
		candidate := *r.best
		l := field(&candidate)
		*l = slices.Delete(slices.Clone(*l), i, min(i+size, len(*l)))
		if !r.try(candidate.Pruned()) {
			i += size
		}
	}
}

func (r *reducer) try(s *Scenario) bool {
	text := s.YAML()
	if len(s.Flows) == 0 || slices.Contains(r.tried, text) {
		return false
	}
	r.tried = append(r.tried, text)
	if !r.fails(s) {
		return false
	}
	r.best = s
	return true
}

// Pruned returns the scenario without the flows and events that have become impossible, and without idle callers.
func (s Scenario) Pruned() *Scenario {
	start := s.Start()
	s.Flows = Filter(s.Flows, func(f Flow) bool {
		return f.From == Ingress || start.Pod(f.From).Name != "" || start.Pod(f.To).Name != ""
	})
	s.Pods = Filter(s.Pods, func(p Pod) bool {
		return p.Service != "" || slices.ContainsFunc(s.Flows, func(f Flow) bool { return f.From == p.Name })
	})
	state := s.Start()
	s.Events = Filter(s.Events, func(e Event) bool {
		allowed := state.Allows(e)
		if allowed {
			state = state.After(e)
		}
		return allowed
	})
	return &s
}

// UpTo returns the likely core of a scenario that failed at its nth event: no later events, and only the flow that
// failed, if there is one.
func (s Scenario) UpTo(n int, f Flow) *Scenario {
	s.Events = s.Events[:min(n, len(s.Events))]
	if f.Name != "" {
		s.Flows = []Flow{f}
	}
	return s.Pruned()
}
