package gossip

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// Each ring is a pseudo-random order of the members. A member links to its nearest successor that responds, so it has
// about two links per ring.
const (
	rings = 3
	// A member that could not be linked to is skipped for a time that doubles between these limits.
	leastSkip, longestSkip = 30 * time.Second, 10 * time.Minute
	// Nearer successors are tried again every so often, on average. That joins the sides of a healed partition.
	improveEvery = time.Minute
	// The pause after a failed dial doubles between these limits.
	leastDialPause, longestDialPause = 100 * time.Millisecond, 15 * time.Second
)

// position is a member's place on a ring. The two multiplications spread every bit of the ID over the result.
func position(id memberID, ring int) uint64 {
	x := uint64(id)
	for _, odd := range [...]uint64{0x9e3779b97f4a7c15 + 2*uint64(ring), 0xd1342543de82ef95} {
		x *= odd
		x ^= x >> 32
	}
	return x
}

// skip is the record of failed attempts to link to a member.
type skip struct {
	length time.Duration
	until  time.Time
}

// keepLinks keeps a link on every ring, and lets ages expire, until ctx ends.
func (l *List) keepLinks(ctx context.Context, t *transport) {
	var work sync.WaitGroup
	defer work.Wait()
	for ring := range rings {
		work.Go(func() { l.keepLink(ctx, t, ring, &work) })
	}
	for backoff.Sleep(ctx, rejoinEvery) {
		l.mu.Lock()
		l.judgeAges(time.Now())
		l.mu.Unlock()
	}
}

func (l *List) keepLink(ctx context.Context, t *transport, ring int, work *sync.WaitGroup) {
	pause := backoff.Backoff{Min: leastDialPause, Max: longestDialPause}
	var current *link
	for failures := 0; ctx.Err() == nil; {
		next, err := l.improve(ctx, t, ring, current, failures >= 2, work)
		switch {
		case next != nil:
			if current != nil {
				_ = current.conn.Close()
			}
			current, failures = next, 0
			pause.Reset()
		case current != nil:
		case errors.Is(err, errNoAges):
			backoff.Sleep(ctx, leastDialPause)
			continue
		default:
			failures++
			backoff.Sleep(ctx, pause.Next())
			continue
		}
		select {
		case <-current.ended:
			current = nil
			backoff.Sleep(ctx, leastGap)
		case <-time.After(rand.N(2 * improveEvery)):
		case <-ctx.Done():
		}
	}
}

// improve tries to link to one member that is nearer than the peer of current. It returns nil if there is none.
func (l *List) improve(ctx context.Context, t *transport, ring int, current *link, stranded bool, work *sync.WaitGroup) (*link, error) {
	peer, ok := l.successor(ring, current, stranded, time.Now())
	if !ok {
		return nil, nil
	}
	k, err := l.dialLink(ctx, t, peer, work)
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.skips, peer)
	}
	return k, err
}

// successor chooses whom to dial next, and skips that member from now on until a link works.
//
// A stranded cluster without any link prefers the members that it streams with: in a hub-and-spoke network, it can
// reach no other.
func (l *List) successor(ring int, current *link, stranded bool, now time.Time) (peer mesh.ClusterName, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	self, nearest := position(l.listing.self, ring), uint64(math.MaxUint64)
	if current != nil {
		nearest = position(idOf(current.peer), ring) - self
	}
	for name, s := range l.sights {
		distance := position(s.id, ring) - self
		if stranded && len(l.links) == 0 && s.stream == up {
			distance >>= 32
		}
		if distance < nearest && l.links[name] == 0 && !now.Before(l.skips[name].until) {
			peer, nearest, ok = name, distance, true
		}
	}
	if ok {
		length := min(max(2*l.skips[peer].length, leastSkip), longestSkip)
		l.skips[peer] = skip{length, now.Add(length - rand.N(length/2))}
	}
	return peer, ok
}
