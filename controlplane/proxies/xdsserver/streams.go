package xdsserver

import (
	"sync"
	"sync/atomic"
	"time"
)

// keepAllFor is how long the plan keeps every host translated after the last stream that needed it. Proxies reconnect sooner.
const keepAllFor = time.Minute

// streams are the open streams of a Server.
type streams struct {
	mu sync.Mutex
	// open is true for the streams whose proxies take every host; takers counts those.
	open   map[*waker]bool
	takers int
	// lastTaker is when the last of them closed or began to load on demand.
	lastTaker time.Time
	// byTopic finds the streams that a step may concern. Every step concerns those in restless.
	byTopic  map[string]map[*waker]bool
	restless map[*waker]bool
	// due and swept are owned by Run: the streams that it has yet to wake, and when it last looked for long rests.
	due   []*waker
	swept time.Time
	// turnover is set if the streams that keep a reserve may have changed.
	turnover atomic.Bool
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
