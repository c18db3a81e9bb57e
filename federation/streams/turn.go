package streams

import (
	"sync"
	"time"

	"isthmus.dev/isthmus/mesh"
)

const (
	// A fetch loses the turn if less than fetchProgress bytes arrive within fetchSilence.
	fetchSilence, fetchProgress = 2 * time.Second, 4 << 10
	// It also loses the turn after fetchPatience. That doubles each time, because this cluster's own link may be the slow one.
	fetchPatience = 4 * time.Second
	// A member whose fetch brought nothing is not asked for a pause that doubles between these limits.
	leastFetchPause, longestFetchPause = 500 * time.Millisecond, time.Minute
)

// fetchTurn lets one stream at a time fetch documents. A fetch that loses the turn goes on, and the first response wins.
// The zero value is ready for use.
type fetchTurn struct {
	mu sync.Mutex // guards all fields

	holder   *fetcher
	deadline time.Time // the holder's patience ends
	look     time.Time // its progress is checked
	received int64     // bytes of its connection at the last check

	// overtaken counts the fetches that lost the turn while this cluster held the document have.
	have      DocumentVersion
	overtaken int

	// waiting are the streams to wake when a fetch ends.
	waiting map[*fetcher]bool
	// failed are the members whose last fetch brought nothing. A new stream does not clear that.
	failed map[mesh.ClusterName]fetchPause
}

type fetchPause struct {
	length time.Duration
	until  time.Time
}

// take reports whether f may fetch now, or else when to ask again.
func (t *fetchTurn) take(f *fetcher, have DocumentVersion, now time.Time) (ok bool, retry time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	pause, suspect := t.failed[f.peer]
	if now.Before(pause.until) {
		return false, pause.until
	}
	if t.have != have {
		t.have, t.overtaken = have, 0
	}
	if t.busy(now) {
		return false, t.look
	}
	// A member that failed before does not take the turn, so it cannot delay the others again.
	if !suspect {
		t.holder, t.received = f, f.received()
		t.look, t.deadline = now.Add(fetchSilence), now.Add(fetchPatience<<min(t.overtaken, 6))
	}
	return true, time.Time{}
}

// busy reports whether a fetch still has the turn. It needs mu.
func (t *fetchTurn) busy(now time.Time) bool {
	if t.holder == nil {
		return false
	}
	if now.Before(t.look) {
		return true
	}
	if received := t.holder.received(); received-t.received >= fetchProgress {
		if now.Before(t.deadline) {
			t.received, t.look = received, now.Add(fetchSilence)
			return true
		}
		t.overtaken++
	}
	t.holder = nil
	return false
}

// finish ends the fetch of f.
func (t *fetchTurn) finish(f *fetcher, useful bool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holder == f {
		t.holder = nil
	}
	if useful {
		delete(t.failed, f.peer)
		return
	}
	if t.failed == nil {
		t.failed = map[mesh.ClusterName]fetchPause{}
	}
	length := min(max(2*t.failed[f.peer].length, leastFetchPause), longestFetchPause)
	t.failed[f.peer] = fetchPause{length, now.Add(length)}
}

// await sets whether wakeAll includes f.
func (t *fetchTurn) await(f *fetcher, waits bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !waits {
		delete(t.waiting, f)
		return
	}
	if t.waiting == nil {
		t.waiting = map[*fetcher]bool{}
	}
	t.waiting[f] = true
}

// wakeAll makes the streams that wait for a document look again.
func (t *fetchTurn) wakeAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for f := range t.waiting {
		poke(f.wake)
	}
}
