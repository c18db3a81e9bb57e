package catchup

import (
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// Pauses between two attempts at one member that bring nothing.
const leastPause, longestPause = 500 * time.Millisecond, time.Minute

// Pace says when a member may be asked again: at once where that brings something, ever later where it does not. The zero
// Pace is one that was never asked.
type Pace struct {
	next  time.Time
	pause time.Duration
}

// Due tells whether it may be asked now.
func (p Pace) Due(now time.Time) bool { return !now.Before(p.next) }

// After is the pace after an attempt that ended now.
func (p Pace) After(now time.Time, brought bool) Pace {
	if brought {
		return Pace{next: now.Add(leastPause)}
	}
	pause := min(max(2*p.pause, leastPause), longestPause)
	return Pace{next: now.Add(pause), pause: pause}
}

// Turns says which of the members that refuse are asked, and when. One that refuses before its pause is over is asked at the end of it: it may not
// refuse again for long. The zero value knows of none.
type Turns struct {
	paces   map[mesh.ClusterName]Pace
	waiting map[mesh.ClusterName]bool
}

// Refused notes members that have refused.
func (t *Turns) Refused(members ...mesh.ClusterName) {
	if t.waiting == nil {
		t.paces, t.waiting = map[mesh.ClusterName]Pace{}, map[mesh.ClusterName]bool{}
	}
	for _, m := range members {
		t.waiting[m] = true
	}
}

// Answered forgets that a member has refused: it does not any more.
func (t *Turns) Answered(member mesh.ClusterName) { delete(t.waiting, member) }

// Due gives those that are to be asked now, by name. The caller then says of each what came of it.
func (t *Turns) Due(now time.Time) []mesh.ClusterName {
	var due []mesh.ClusterName
	for _, m := range slices.Sorted(maps.Keys(t.waiting)) {
		if t.paces[m].Due(now) {
			due = append(due, m)
			delete(t.waiting, m)
		}
	}
	return due
}

// Asked notes that an attempt at a member has ended now.
func (t *Turns) Asked(member mesh.ClusterName, now time.Time, brought bool) {
	t.paces[member] = t.paces[member].After(now, brought)
}

// Next is when somebody else is due; false: nobody waits.
func (t *Turns) Next() (next time.Time, some bool) {
	for m := range t.waiting {
		if at := t.paces[m].next; !some || at.Before(next) {
			next, some = at, true
		}
	}
	return next, some
}
