package balance

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
)

const (
	// admitRate is in connections per second. An idle replica admits 1,000 proxies within a second.
	admitRate, admitBurst = 2000, 500
	// maxHandshakes run at a time, so a replica that is short of CPU admits fewer connections instead of timing all of them out.
	maxHandshakes = 128
	// With crowd handshakes at a time, a replica counts as crowded for crowdedFor. Yield then waits, for at most maxYield.
	crowd                = 16
	crowdedFor, maxYield = 2 * time.Second, 7 * time.Second
	// replyWait is how long a handshake that waits for its client counts among them.
	replyWait = 500 * time.Millisecond
	// Beyond maxQueued waiting connections, only a source address with fewer than fewQueued gets a place, up to twice as many in all.
	maxQueued, fewQueued = 8192, 8
)

// admit passes queued connections to Accept until ctx ends.
func (l *listener) admit(ctx context.Context) {
	limiter, turns := rate.NewLimiter(admitRate, admitBurst), make(chan struct{}, maxHandshakes)
	for limiter.Wait(ctx) == nil {
		select {
		case turns <- struct{}{}:
		case <-ctx.Done():
			return
		}
		c := l.queue.next(ctx)
		if c == nil {
			return
		}
		if len(turns) >= crowd {
			l.balancer.crowdedUntil.Store(new(time.Now().Add(crowdedFor)))
		}
		c.release = sync.OnceFunc(func() { <-turns })
		l.balancer.add(c)
		select {
		case l.admitted <- c:
		case <-ctx.Done():
			c.Close()
		}
	}
}

// Yield waits while many proxies connect at once, so that work which can wait leaves them the CPU.
func (b *Balancer) Yield(ctx context.Context) {
	for limit := time.Now().Add(maxYield); ; {
		until := b.crowdedUntil.Load()
		if until == nil {
			return
		}
		if wait := min(time.Until(*until), time.Until(limit)); wait <= 0 || !backoff.Sleep(ctx, wait) {
			return
		}
	}
}

// queue holds the connections that wait for their handshake. Source addresses take turns, so that one cannot starve the others.
type queue struct {
	pushed chan struct{} // of capacity 1

	mu      sync.Mutex // guards below
	waiting map[string][]*conn
	sources []string // the keys of waiting, the next one first
	length  int
}

func newQueue() *queue {
	return &queue{pushed: make(chan struct{}, 1), waiting: map[string][]*conn{}}
}

// push returns false if the queue is full.
func (q *queue) push(c *conn) bool {
	source, _, _ := net.SplitHostPort(c.remote) // addresses of another form are one source
	q.mu.Lock()
	defer q.mu.Unlock()
	own := q.waiting[source]
	if q.length >= 2*maxQueued || q.length >= maxQueued && len(own) >= fewQueued {
		return false
	}
	if len(own) == 0 {
		q.sources = append(q.sources, source)
	}
	q.waiting[source] = append(own, c)
	q.length++
	select {
	case q.pushed <- struct{}{}:
	default:
	}
	return true
}

// pop returns nil if the queue is empty.
func (q *queue) pop() *conn {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.length == 0 {
		return nil
	}
	source := q.sources[0]
	own := q.waiting[source]
	c := own[0]
	own[0], q.sources, q.length = nil, q.sources[1:], q.length-1
	if len(own) == 1 {
		delete(q.waiting, source)
	} else {
		q.waiting[source], q.sources = own[1:], append(q.sources, source)
	}
	return c
}

// next waits for a connection whose client still waits. It returns nil when ctx ends.
func (q *queue) next(ctx context.Context) *conn {
	for {
		switch c := q.pop(); {
		case c == nil:
			select {
			case <-q.pushed:
			case <-ctx.Done():
				return nil
			}
		case c.abandoned():
			c.Close()
		default:
			return c
		}
	}
}

// clear empties the queue, and returns what it held.
func (q *queue) clear() (all []*conn) {
	for c := q.pop(); c != nil; c = q.pop() {
		all = append(all, c)
	}
	return all
}
