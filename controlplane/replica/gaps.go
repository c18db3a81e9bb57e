package replica

import (
	"context"
	"sync"
	"time"
)

// gaps are the replicas that may be issuing certificates without the leader's knowledge. Rotation gates stay closed while there are any.
type gaps struct {
	changed chan struct{} // of capacity 1

	mu sync.Mutex // guards until
	// until is when each process has certainly stopped issuing first certificates; zero: not known yet.
	// The zero key represents the followers of earlier leaders.
	until map[hello]time.Time
}

// rotationProgress is the part of proxies.Follower that gaps need.
type rotationProgress interface {
	Doubt()
	Recheck()
}

func newGaps() gaps {
	return gaps{changed: make(chan struct{}, 1), until: map[hello]time.Time{{}: {}}}
}

func (g *gaps) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
	wake(g.changed)
}

// announced starts the gap of earlier leaders' followers. The first leader has none.
func (g *gaps) announced(first bool) {
	g.change(func() {
		if g.until[hello{}] = time.Now().Add(silence); first {
			delete(g.until, hello{})
		}
	})
}

// lost starts the gap of a follower whose stream broke.
func (g *gaps) lost(h hello) { g.change(func() { g.until[h] = time.Now().Add(silence) }) }

// returned ends a follower's gap, because it reports its recent certificates again. An earlier process of its name has ended.
func (g *gaps) returned(h hello) {
	g.change(func() {
		delete(g.until, h)
		for other := range g.until {
			if other.Name == h.Name {
				g.until[other] = time.Now()
			}
		}
	})
}

func (g *gaps) messages() (out []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for h := range g.until {
		if h.Name == "" {
			out = append(out, "the control plane has a new leader, which waits briefly for the other replicas")
		} else {
			out = append(out, "control plane replica "+h.Name+" has stopped responding; the leader waits briefly for it")
		}
	}
	return out
}

// run ends each gap at its time, until ctx ends. From then on, the workloads themselves are in doubt.
func (g *gaps) run(ctx context.Context, progress rotationProgress) {
	for {
		now := time.Now()
		due, next := g.due(now)
		if len(due) > 0 {
			progress.Doubt() // before the gaps end, so that no gate opens in between
			g.end(due, now)
		}
		progress.Recheck()
		select {
		case <-ctx.Done():
			return
		case <-g.changed:
		case <-time.After(time.Until(next)):
		}
	}
}

// due returns the gaps that are over, and when to look again.
func (g *gaps) due(now time.Time) (due []hello, next time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	next = now.Add(time.Hour)
	for h, until := range g.until {
		switch {
		case until.IsZero():
		case !until.After(now):
			due = append(due, h)
		case until.Before(next):
			next = until
		}
	}
	return due, next
}

// end removes gaps, unless they have started again since now.
func (g *gaps) end(due []hello, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range due {
		if !g.until[h].After(now) {
			delete(g.until, h)
		}
	}
}
