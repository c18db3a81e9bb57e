package httpserver

import (
	"context"
	"sync"
)

// Slots limits concurrent requests. A source address holds at most one slot, so a client that reads its responses
// slowly delays only itself. Use [NewSlots].
type Slots struct {
	taken chan struct{}

	mu sync.Mutex // guards sources
	// sources has an entry for each source that holds a slot or is next to get one. Its channel is closed afterwards.
	sources map[string]chan struct{}
}

// NewSlots returns n slots.
func NewSlots(n int) *Slots {
	return &Slots{taken: make(chan struct{}, n), sources: map[string]chan struct{}{}}
}

// Acquire waits for a slot for the client at remoteAddr (host:port), or until ctx ends.
func (s *Slots) Acquire(ctx context.Context, remoteAddr string) (release func(), err error) {
	leave, err := s.enter(ctx, sourceOf(remoteAddr))
	if err != nil {
		return nil, err
	}
	select {
	case s.taken <- struct{}{}:
		return func() { <-s.taken; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}

// enter waits until source has no other request in progress.
func (s *Slots) enter(ctx context.Context, source string) (leave func(), err error) {
	for {
		s.mu.Lock()
		done, busy := s.sources[source]
		if !busy {
			done = make(chan struct{})
			s.sources[source] = done
		}
		s.mu.Unlock()
		if !busy {
			return func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				delete(s.sources, source)
				close(done)
			}, nil
		}
		select {
		case <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
