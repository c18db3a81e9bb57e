package streamplan

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// Limits on the dials for fetches and paced streams.
const (
	dialsPerSecond, dialsAtOnce = 20, 50
	concurrentDials             = 32
	// turnLimit is how long a slow member can occupy one of concurrentDials.
	turnLimit = 10 * time.Second
)

// Times that are multiplied by the number of members.
const (
	// spread is the window in which all members fetch one catalogue, so that its exporter sees 100 handshakes a second.
	spread = 10 * time.Millisecond
	// redialSpread is the window in which the importers of a member redial it after a failure.
	redialSpread = 3 * time.Millisecond
	// refetch is the sustained time between two fetches of one catalogue, after a burst of fetchesAtOnce.
	refetch, fetchesAtOnce = 60 * time.Millisecond, 3
	// background is the time after which a catalogue is fetched without a notice. It is at least minBackground.
	background, minBackground = time.Minute, 10 * time.Minute
)

// noticeWithin is how long a stored catalogue may wait for a notice that confirms it.
const noticeWithin = 30 * time.Second

// schedule is when to fetch the catalogue of a member that has no stream.
type schedule struct {
	// due is the time of the fetch that an event has asked for, or zero.
	due time.Time
	// known is when the plan learnt of the member, and current when its catalogue last came from the member itself.
	known, current time.Time
	// notBefore is the end of the pause after a failure, which was at failedAt.
	notBefore, failedAt time.Time
	retry               backoff.Backoff
	limit               *rate.Limiter
	// doubted is set while gossip reports the member as down.
	doubted bool
	// share, between 0 and 1, spreads periodic fetches.
	share float64
}

func (p *Plan) newSchedule() schedule {
	return schedule{
		known: time.Now(), retry: backoff.Backoff{Min: time.Second, Max: 5 * time.Minute},
		limit: rate.NewLimiter(rate.Inf, fetchesAtOnce), share: rand.Float64(),
	}
}

// fetchSoon schedules a fetch that many members may be scheduling too. It needs mu.
func (p *Plan) fetchSoon(m *member) {
	if m.due.IsZero() {
		m.due = time.Now().Add(rand.N(p.perMember(spread) + 1))
		poke(m.changed)
	}
}

// Due returns when to dial a member that has no stream, or a paced one. It is false if the member is not to be dialled.
func (p *Plan) Due(name mesh.ClusterName) (due time.Time, ever bool) {
	p.with(name, func(m *member) {
		if m.want.Stream {
			due, ever = p.pauseEnds(m), true
			return
		}
		ever = p.options.Fetch == nil || p.options.Fetch(string(name))
		part := func(d time.Duration) time.Duration { return time.Duration(m.share * float64(d)) }
		switch period := max(minBackground, p.perMember(background)); {
		case !m.due.IsZero():
			due = m.due
		case m.catalogue == nil && m.current.IsZero():
			due = m.known.Add(part(p.perMember(spread)))
		case !m.current.IsZero():
			due = m.current.Add(period + part(period))
		case m.serial == 0:
			due = m.known.Add(noticeWithin + part(p.perMember(spread)))
		default:
			due = m.known.Add(minBackground + part(period))
		}
		due = p.swept(m, due)
		now := time.Now()
		if lacking := 1 - m.limit.TokensAt(now); lacking > 0 {
			due = later(due, now.Add(time.Duration(lacking*float64(p.perMember(refetch)))))
		}
		due = later(due, p.pauseEnds(m))
	})
	return due, ever
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Turns hands out the right to dial. The receiver calls the function when its fetch has ended, or its stream is open.
func (p *Plan) Turns() <-chan func() { return p.turns }

func (p *Plan) giveTurns(ctx context.Context) {
	limit, taken := rate.NewLimiter(dialsPerSecond, dialsAtOnce), make(chan struct{}, concurrentDials)
	for limit.Wait(ctx) == nil {
		select {
		case taken <- struct{}{}:
		case <-ctx.Done():
			return
		}
		free := sync.OnceFunc(func() { <-taken })
		select {
		case p.turns <- free:
			time.AfterFunc(turnLimit, free)
		case <-ctx.Done():
			return
		}
	}
}

// Dialling records the start of a fetch or a stream, which answers every notice so far.
func (p *Plan) Dialling(name mesh.ClusterName) {
	p.with(name, func(m *member) {
		m.due, m.claimed = time.Time{}, mesh.CatalogueVersion{}
		if !m.want.Stream {
			m.limit.SetLimit(rate.Every(p.perMember(refetch)))
			m.limit.Allow()
		}
	})
}

// Connected records that a member has responded.
func (p *Plan) Connected(name mesh.ClusterName) {
	p.with(name, func(m *member) {
		if m.failed {
			m.failed = false
			p.decide()
		}
	})
}

// Current records that a fetch or a stream has ended with the member's latest catalogue. lost is set if the member's
// gateway is unreachable all the same.
func (p *Plan) Current(name mesh.ClusterName, lost bool) {
	p.with(name, func(m *member) {
		m.current, m.due, m.notBefore = time.Now(), time.Time{}, time.Time{}
		if m.claimed.Compare(m.version()) > 0 {
			p.fetchSoon(m)
		} else if lost || m.doubted {
			m.due, m.notBefore = m.current, m.current.Add(m.retry.Next())
		} else {
			m.retry.Reset()
		}
	})
}

// Failed records the failure of a fetch or a stream.
func (p *Plan) Failed(name mesh.ClusterName) {
	p.with(name, func(m *member) {
		now := time.Now()
		m.due, m.failedAt, m.notBefore = now, now, now.Add(m.retry.Next())
		if !m.failed {
			m.failed = true
			p.decide()
		}
	})
}

// RedialDelay returns a random delay that keeps the importers of a member from all dialling it at once.
func (p *Plan) RedialDelay() time.Duration { return rand.N(p.perMember(redialSpread) + 1) }

// Retry ends the pause after a failed fetch, because the member seems to be back.
func (p *Plan) Retry(name mesh.ClusterName) {
	p.with(name, func(m *member) {
		if m.failed {
			p.resume(m)
		}
	})
}

// resume needs mu.
func (p *Plan) resume(m *member) {
	m.due, m.notBefore = time.Time{}, time.Time{}
	m.retry.Reset()
	p.fetchSoon(m)
}

// Gossiped records whether gossip finds a member alive. Any member can forge that, so a change only causes a fetch.
func (p *Plan) Gossiped(name mesh.ClusterName, alive bool) {
	p.with(name, func(m *member) {
		if m.doubted != alive {
			return
		}
		if m.doubted = !alive; m.doubted || m.failed {
			p.resume(m)
		}
	})
}

// Settled returns when every running member should have fetched a catalogue with this cluster's current signer, even if
// all members have changed theirs at once.
func (p *Plan) Settled() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.own.signerSince.Add(p.perMember(2*time.Second/dialsPerSecond + 2*spread + refetch))
}
