package jwks

import (
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// When keys are asked for.
const (
	refresh     = 5 * time.Minute  // after keys came: how long a new one may be unknown
	firstRetry  = 10 * time.Second // after a failure; doubled up to refresh
	mostAtOnce  = 4                // answers that are waited for
	MostSources = 256              // of a cluster; namespaces share them equally
)

// source is one address at which keys are.
type source struct {
	timeout  time.Duration
	due      time.Time
	failures int
	asked    bool // and not answered yet
	told     mesh.Keys
	// namespaces name the address. turn orders its last fetch among those of all sources.
	namespaces []string
	turn       uint64
}

// schedule decides when which source is asked, and what its answer changes. It reads no clock.
type schedule map[string]*source

// want makes the sources those that objects name, each with its time-out, and gives those that nobody names any more.
func (s schedule) want(all map[string]time.Duration) (gone []string) {
	for at := range s {
		if _, ok := all[at]; !ok {
			delete(s, at)
			gone = append(gone, at)
		}
	}
	for _, at := range slices.Sorted(maps.Keys(all)) {
		if known := s[at]; known != nil {
			known.timeout = all[at]
		} else if len(s) < MostSources {
			s[at] = &source{timeout: all[at]}
		}
	}
	return gone
}

// due are the sources to ask now, and when to look again.
func (s schedule) due(now time.Time) (ask []string, next time.Time) {
	next = now.Add(refresh)
	waiting := 0
	for _, one := range s {
		if one.asked {
			waiting++
		}
	}
	var overdue []string
	for at, one := range s {
		switch {
		case one.asked:
		case one.due.After(now):
			if one.due.Before(next) {
				next = one.due
			}
		default:
			overdue = append(overdue, at)
		}
	}
	for ; waiting < mostAtOnce && len(overdue) > 0; waiting++ { // the others are looked at when one of these answers
		i := s.next(overdue)
		s[overdue[i]].asked, ask = true, append(ask, overdue[i])
		overdue = slices.Delete(overdue, i, i+1)
	}
	return ask, next
}

// answered takes an answer, and gives what is known now. Who fails keeps the keys that it had. changed is false where there is
// nothing new, or nobody wants it any more.
func (s schedule) answered(at, keys, problem string, now time.Time) (told mesh.Keys, changed bool) {
	one := s[at]
	if one == nil {
		return told, false
	}
	one.asked = false
	next := mesh.Keys{Set: keys, Problem: problem}
	if problem == "" {
		one.failures, one.due = 0, now.Add(refresh)
	} else {
		next.Set = one.told.Set
		one.due = now.Add(min(firstRetry<<min(one.failures, 8), refresh))
		one.failures++
	}
	changed, one.told = next != one.told, next
	return next, changed
}
