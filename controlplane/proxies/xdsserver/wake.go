package xdsserver

import (
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

const (
	// longestRest is the age at which any change wakes a stream, because its selection keeps parts of an old plan in memory.
	longestRest = 5 * time.Minute
	// sweepEvery is how often all streams are checked for that.
	sweepEvery = 30 * time.Second
)

// waker makes one stream read the plan again.
type waker struct {
	id     mesh.ProxyID
	signal chan struct{}
	// concerned is set if a step has concerned the stream since it last read a plan.
	concerned atomic.Bool
	// reserve is nil unless the stream keeps one. reserved is set once keepReserves, which owns that field, has made it.
	reserve  atomic.Pointer[xds.State]
	reserved bool

	// Guarded by streams.mu: what the stream last selected, and when.
	selection *build.Selection
	topics    []string
	since     time.Time
}

func (w *waker) wake() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

func newStreams() streams {
	return streams{open: map[*waker]bool{}, byTopic: map[string]map[*waker]bool{}, restless: map[*waker]bool{}}
}

func (s *streams) add(id mesh.ProxyID) *waker {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &waker{id: id, signal: make(chan struct{}, 1)}
	s.open[w], s.restless[w] = false, true
	return w
}

func (s *streams) remove(w *waker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index(w, nil)
	s.turnover.Store(true)
	delete(s.open, w)
	delete(s.restless, w)
}

// watchAll makes every later step wake a stream. It must precede the stream's read of the plan.
func (s *streams) watchAll(w *waker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restless[w] = true
}

// rest makes only the steps that concern a selection wake its stream.
func (s *streams) rest(w *waker, selection *build.Selection, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.selection, w.since = selection, now
	s.index(w, selection.Topics())
	delete(s.restless, w)
}

// index replaces a stream's topics. It needs mu.
func (s *streams) index(w *waker, topics []string) {
	if slices.Equal(w.topics, topics) {
		return
	}
	for _, topic := range w.topics {
		if delete(s.byTopic[topic], w); len(s.byTopic[topic]) == 0 {
			delete(s.byTopic, topic)
		}
	}
	for _, topic := range topics {
		if s.byTopic[topic] == nil {
			s.byTopic[topic] = map[*waker]bool{}
		}
		s.byTopic[topic][w] = true
	}
	w.topics = topics
}

// mark notes the streams that a step concerns. Every step must pass through it, after its plan has been stored.
func (s *streams) mark(before, after build.Plan, now time.Time) {
	topics, concerns := after.Concerns(before)
	for w, selection := range s.candidates(topics, now) {
		if (selection == nil || concerns(w.id, selection)) && !w.concerned.Swap(true) {
			s.due = append(s.due, w)
		}
	}
}

// candidates returns the streams with some topics. The selection is nil for those that any step concerns.
func (s *streams) candidates(topics []string, now time.Time) map[*waker]*build.Selection {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[*waker]*build.Selection{}
	for _, topic := range topics {
		for w := range s.byTopic[topic] {
			out[w] = w.selection
		}
	}
	for w := range s.restless {
		out[w] = nil
	}
	if now.Sub(s.swept) >= sweepEvery {
		s.swept = now
		for w := range s.open {
			if now.Sub(w.since) >= longestRest {
				out[w] = nil
			}
		}
	}
	return out
}

func (s *streams) wakeMarked() {
	for _, w := range s.due {
		w.wake()
	}
	s.due = nil
}
