package admin

import (
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/checks/problems"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
)

// question is what of all that was counted somebody wants to have added up.
type question struct {
	at     int64 // the time that it is about, in milliseconds since 1970; 0: now
	window time.Duration
	// Of rows: by what, and of which namespace's calls alone.
	kind   stat.Kind
	within string
	// Of edges.
	level  stat.Level
	choice stat.Choice
	// Of failures and outbound calls.
	why bool
	// Of the destinations in trouble.
	failing bool
}

// sums are the answer. Nobody changes them.
type sums struct {
	span  time.Duration
	rows  []stat.Row
	edges stat.Set
	index *stat.Diagnosis

	evidence problems.Evidence

	warning string // see telemetry.Window
}

const (
	// manyRows are those from which on an answer is kept: fewer are added up in some milliseconds.
	manyRows = 2000
	// rowLasts is for how long each row of what was counted makes an answer good. A row takes some five microseconds to add up, and as much to
	// clean up after, so that one question takes 1 % of a processor, however many ask it. How long it really took is not looked at: a busy
	// moment would make answers old.
	rowLasts = time.Millisecond
	// mostKept answers are kept at a time.
	mostKept = 16
)

// answers keeps what was dear to add up, for all who ask the same. The zero value is ready.
type answers struct {
	mu sync.Mutex // guards of
	of map[question]*answer

	reckoning sync.Mutex // one is worked out at a time: of a large federation each takes tens of megabytes meanwhile
}

type answer struct {
	mu    sync.Mutex // held while it is worked out; guards what follows
	until time.Time
	sums  sums
}

// get gives a kept answer, or a new one by reckon, which also says how many rows it took.
func (a *answers) get(now time.Time, q question, reckon func(now time.Time) (sums, int)) sums {
	a.mu.Lock()
	for old, one := range a.of {
		if len(a.of) > mostKept && one.mu.TryLock() {
			delete(a.of, old)
			one.mu.Unlock()
		}
	}
	one := a.of[q]
	if one == nil {
		if a.of == nil {
			a.of = map[question]*answer{}
		}
		one = &answer{}
		a.of[q] = one
	}
	a.mu.Unlock()
	one.mu.Lock()
	defer one.mu.Unlock()
	if now.Before(one.until) {
		return one.sums
	}
	a.reckoning.Lock()
	out, rows := reckon(now)
	a.reckoning.Unlock()
	one.sums, one.until = sums{}, time.Time{}
	if rows >= manyRows {
		lasts := time.Duration(rows) * rowLasts
		one.sums, one.until = out, now.Add(lasts)
		time.AfterFunc(lasts, one.forget)
	}
	return out
}

// forget gives the memory back, which is some megabytes, unless the answer is a newer one.
func (a *answer) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !time.Now().Before(a.until) {
		a.sums = sums{}
	}
}
