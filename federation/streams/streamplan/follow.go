package streamplan

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
)

// Documents travel only from a publisher to its subscribers, and a member may not know who or where the authority cluster
// is. So that cluster dials every member that does not subscribe to it, and a member that has lost it keeps looking.

const (
	// seekAfter is how long the authority cluster waits for a member's subscription. It outlasts the pause between two dials.
	seekAfter = 6 * time.Second
	// The pause after a failed dial is at most this long while the two look for each other: per member, and at least.
	seekEvery, minSeekEvery = 100 * time.Millisecond, 15 * time.Second
	// A member that has lost the authority cluster fetches every catalogue within this time: per member, and at least.
	sweep, minSweep = 2 * time.Second, 30 * time.Second
)

// route is how the last connection to a member was made.
type route int

const (
	untried route = iota
	direct        // without a third member
	relayed
)

// presence counts the subscriptions of a member to this cluster.
type presence struct {
	open int
	// since is when the last one ended, or when the plan learnt of the member.
	since time.Time
}

// following is what is known about the connections between this cluster and a member.
type following struct {
	route route
	// independent omits the subscriptions that run over this cluster's own stream to the member, and would end with it.
	subscribed, independent presence
	// sought is set while this cluster is the authority, and the member has no independent subscription.
	sought bool
}

func newFollowing() following {
	absent := presence{since: time.Now()}
	return following{subscribed: absent, independent: absent}
}

// Dialled records a connection to a member. via is the member whose connection carries it, or empty.
func (p *Plan) Dialled(name, via mesh.ClusterName) {
	next := relayed
	if via == "" || via == name {
		next = direct
	}
	p.with(name, func(m *member) {
		if m.route != next {
			m.route = next
			p.decide()
		}
	})
}

// Subscribed records a member's subscription to this cluster, until the result is called. via is as in [Plan.Dialled].
func (p *Plan) Subscribed(name, via mesh.ClusterName) (ended func()) {
	var subscriber *member
	p.with(name, func(m *member) { subscriber = m })
	add := func(n int) {
		if subscriber == nil {
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		subscriber.subscribed = presence{subscriber.subscribed.open + n, time.Now()}
		if via != name {
			subscriber.independent = presence{subscriber.independent.open + n, time.Now()}
		}
		if !p.leadingSince.IsZero() {
			poke(p.dirty)
		}
	}
	add(1)
	return func() { add(-1) }
}

// absentSince returns since when a member has not subscribed to this cluster as the authority. It is false if the member
// does, and on any other cluster. It needs mu.
func (p *Plan) absentSince(of presence) (time.Time, bool) {
	return later(of.since, p.leadingSince), of.open == 0 && !p.leadingSince.IsZero()
}

// Absent returns, by name, the members that have not subscribed to this cluster for d. Only the authority cluster has any.
func (p *Plan) Absent(d time.Duration) (names []mesh.ClusterName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	for name, m := range p.members {
		if since, absent := p.absentSince(m.subscribed); absent && time.Since(since) >= d {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Adrift reports whether this cluster may be missing documents: its last dial to the authority cluster has failed, or it
// is the authority cluster and no member subscribes to it.
func (p *Plan) Adrift() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	if p.leadingSince.IsZero() {
		return !p.lostSince.IsZero()
	}
	for _, m := range p.members {
		if m.subscribed.open > 0 {
			return false
		}
	}
	return len(p.members) > 0
}

// noteAuthority updates leadingSince and lostSince. It needs mu.
func (p *Plan) noteAuthority(now time.Time) {
	leading, lost := false, false
	if p.trust != nil {
		if i := slices.IndexFunc(p.trust.Members, func(m mesh.Member) bool { return m.Authority }); i >= 0 {
			authority := p.members[p.trust.Members[i].Name]
			leading, lost = authority == nil, authority != nil && authority.failed
		}
	}
	if !leading {
		p.leadingSince = time.Time{}
	} else if p.leadingSince.IsZero() {
		p.leadingSince = now
		poke(p.dirty)
	}
	if !lost {
		p.lostSince = time.Time{}
	} else if p.lostSince.IsZero() {
		p.lostSince = now
		for _, m := range p.members {
			poke(m.changed) // their fetches are due sooner
		}
	}
}

// neighbours returns the members that are to forward documents and notices. It needs mu.
func (p *Plan) neighbours() map[mesh.ClusterName]bool {
	chosen := map[mesh.ClusterName]bool{}
	for _, walk := range p.walks[:min(len(p.walks), p.options.Neighbours)] {
		var last *member
		for _, name := range nearest(walk) {
			chosen[name], last = true, p.members[name]
			if last.forwards() {
				break
			}
		}
		if last.forwards() && last.route != relayed {
			continue
		}
		// A spoke reaches other spokes only through a hub, which may be the authority cluster and fail.
		standIn := slices.IndexFunc(walk, func(name mesh.ClusterName) bool {
			m := p.members[name]
			return m.forwards() && m.route == direct && !m.authority
		})
		if standIn >= 0 {
			chosen[walk[standIn]] = true
		}
	}
	return chosen
}

func (m *member) forwards() bool { return !m.failed }

// pauseEnds returns the end of the pause before the next dial to a member. It needs mu.
func (p *Plan) pauseEnds(m *member) time.Time {
	if m.failed && (m.sought || !p.lostSince.IsZero() && m.route == direct) {
		return earlier(m.notBefore, m.failedAt.Add(max(minSeekEvery, p.perMember(seekEvery))))
	}
	return m.notBefore
}

// swept brings a fetch forward while the authority cluster is lost: any member may have replaced it. It needs mu.
func (p *Plan) swept(m *member, due time.Time) time.Time {
	if p.lostSince.IsZero() {
		return due
	}
	period := max(minSweep, p.perMember(sweep))
	return earlier(due, later(m.current.Add(period), p.lostSince.Add(seekAfter+time.Duration(m.share*float64(period)))))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
