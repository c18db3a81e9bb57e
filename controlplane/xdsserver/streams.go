package xdsserver

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
)

// keepAllFor is how long the plan keeps every host translated after the last stream that needed it. Proxies reconnect sooner.
const keepAllFor = time.Minute

// longestRest is the age at which any change wakes a stream, because its selection keeps parts of an old plan in memory.
const longestRest = 5 * time.Minute

// waker makes one stream read the plan again.
type waker struct {
	client Client
	signal chan struct{}
	// resting is nil while every new plan concerns the stream. concerned is set if one has, since the stream last read a plan.
	resting   atomic.Pointer[resting]
	concerned atomic.Bool
}

// resting is what a stream has last selected, and when.
type resting struct {
	selection *build.Selection
	since     time.Time
}

func (w *waker) wake() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// streams are the open streams of a Server.
type streams struct {
	mu sync.Mutex
	// open is true for the streams whose proxies take every host; takers counts those.
	open   map[*waker]bool
	takers int
	// lastTaker is when the last of them closed or began to load on demand.
	lastTaker time.Time
}

func (s *streams) add(client Client) *waker {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &waker{client: client, signal: make(chan struct{}, 1)}
	s.open[w] = false
	return w
}

func (s *streams) remove(w *waker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, w)
}

// notify marks the streams that a step concerns, and those that must end. With wake set, it also wakes all that are marked.
// Every step must pass through it, after its plan has been stored.
func (s *streams) notify(concerns func(mesh.ProxyID, *build.Selection) bool, now time.Time, wake bool) {
	s.mu.Lock()
	open := slices.AppendSeq(make([]*waker, 0, len(s.open)), maps.Keys(s.open))
	s.mu.Unlock()
	for _, w := range open {
		r := w.resting.Load()
		if r == nil || now.Sub(r.since) >= longestRest || concerns(w.client.ID, r.selection) || wake && w.client.Still() != nil {
			w.concerned.Store(true)
		}
		if wake && w.concerned.Load() {
			w.wake()
		}
	}
}

// setTakesAll records whether a stream needs every host, and tells Run if the plan must change, now or later.
func (s *Server) setTakesAll(w *waker, all bool) {
	open := &s.streams
	open.mu.Lock()
	defer open.mu.Unlock()
	if open.open[w] == all {
		return
	}
	if open.open[w] = all; all {
		open.takers++
	} else {
		open.takers--
		open.lastTaker = s.cfg.Now()
	}
	if open.takers == 0 || all && open.takers == 1 {
		s.moved.Ring()
	}
}

// needAll reports whether the plan must keep every host. again is when that ends by itself, or 0.
func (s *streams) needAll(now time.Time) (all bool, again time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.takers > 0 || s.lastTaker.IsZero() {
		return s.takers > 0, 0
	}
	again = max(0, keepAllFor-now.Sub(s.lastTaker))
	return again > 0, again
}
