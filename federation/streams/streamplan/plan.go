// Package streamplan decides with which members a control plane keeps a catalogue stream, and when it fetches the
// catalogues of the others. docs/design/federation.md has the reasons.
//
// A [Plan] opens no connection. Package streams reports what happens, and does what the plan says.
package streamplan

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

const (
	// holdFor is how long a stream stays open after the last request for it.
	holdFor = time.Minute
	// linger is how long an exporter counts as used after its last use, which a sidecar that reconnects interrupts.
	linger = 30 * time.Second
	// usesEvery is the least time between two passes over all services of the federation.
	usesEvery = 50 * time.Millisecond
)

// Want is what this cluster needs of a member. The zero value is no stream.
type Want struct {
	Stream bool
	// Imports is set if traffic depends on the member, so that its failure must be noticed within seconds.
	Imports bool
	// Notices is set if the member is to forward notices.
	Notices bool
	// Paced is set if only a command needs the stream, or the search for a member. It then waits for its turn like a fetch.
	Paced bool
}

// Plan is safe for concurrent use. It decides only while [Plan.Run] runs.
type Plan struct {
	options peering.Options
	source  func() *mesh.Trust
	turns   chan func()
	dirty   chan struct{} // a catalogue has changed, or a hold has begun
	listed  chan struct{} // there are new notices
	news    bell.Bell     // rung for listed, at most every noticesEvery

	mu      sync.Mutex // guards the fields below, and the members
	trust   *mesh.Trust
	members map[mesh.ClusterName]*member
	walks   [][]mesh.ClusterName // see walks
	allHeld time.Time            // until when streams to all members are wanted
	hurried int                  // see Hurry
	serial  uint64               // of the latest notice
	own     listing
	// leadingSince is when this cluster became the authority, and lostSince when dials to the authority began to fail; or zero.
	leadingSince, lostSince time.Time
}

// member is another cluster.
type member struct {
	want    Want
	changed chan struct{} // want or due is another

	catalogue *mesh.Catalogue // nil: none is held
	judged    *mesh.Catalogue // the one that used is about
	used      bool
	usedUntil time.Time
	heldUntil time.Time
	authority bool
	// failed is set while the last attempt to connect has failed.
	failed bool

	schedule
	notice
	audience
	following
}

// New returns a plan for the members that trust returns.
func New(options peering.Options, trust func() *mesh.Trust) *Plan {
	options.FullMesh, options.Neighbours = cmp.Or(options.FullMesh, peering.DefaultFullMesh), cmp.Or(options.Neighbours, 6)
	return &Plan{
		options: options, source: trust, members: map[mesh.ClusterName]*member{},
		turns: make(chan func()), dirty: make(chan struct{}, 1), listed: make(chan struct{}, 1),
	}
}

// Size returns the number of members, or 0 while all of them stream with each other. Delays grow with it.
func (p *Plan) Size() int {
	if t := p.source(); t != nil && len(t.Members) > p.options.FullMesh {
		return len(t.Members)
	}
	return 0
}

// perMember returns d for each member of a sparse federation, and 0 in a full mesh.
func (p *Plan) perMember(d time.Duration) time.Duration { return time.Duration(p.Size()) * d }

// refresh follows the federation document. It needs mu.
func (p *Plan) refresh() {
	t := p.source()
	if t == p.trust {
		return
	}
	before := p.members
	p.trust, p.members, p.walks = t, map[mesh.ClusterName]*member{}, nil
	if t == nil {
		p.decide()
		return
	}
	for i := range t.Members {
		entry := &t.Members[i]
		if entry.Name == t.Self {
			continue
		}
		m := before[entry.Name]
		if m == nil {
			m = &member{changed: make(chan struct{}, 1), schedule: p.newSchedule(), following: newFollowing()}
		}
		m.authority, p.members[entry.Name] = entry.Authority, m
	}
	if p.sparse() {
		p.walks = walks(t, (p.options.Neighbours+1)/2)
	}
	p.decide()
}

// sparse needs mu.
func (p *Plan) sparse() bool { return len(p.members) >= p.options.FullMesh }

// with runs f under the lock, if name is another member.
func (p *Plan) with(name mesh.ClusterName, f func(*member)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	if m := p.members[name]; m != nil {
		f(m)
	}
}

// decide sets what is wanted of each member. It needs mu.
func (p *Plan) decide() {
	now, neighbours := time.Now(), p.neighbours()
	p.noteAuthority(now)
	for name, m := range p.members {
		want := Want{Stream: true, Imports: true}
		if p.sparse() {
			want = Want{Imports: m.used || now.Before(m.usedUntil), Notices: m.authority || neighbours[name]}
			needed := want.Imports || want.Notices
			since, absent := p.absentSince(m.independent)
			m.sought = absent && now.Sub(since) >= seekAfter
			want.Paced = !needed && (m.sought || now.Before(m.heldUntil) || now.Before(p.allHeld))
			want.Stream = needed || want.Paced
			want.Imports = want.Imports || want.Stream && p.hurried > 0
		}
		if want != m.want {
			m.want = want
			poke(m.changed)
		}
	}
}

// Want returns what is needed of a member, and a channel that signals when that or [Plan.Due] may have changed. The
// channel is for one reader.
func (p *Plan) Want(name mesh.ClusterName) (want Want, changed <-chan struct{}) {
	p.with(name, func(m *member) { want, changed = m.want, m.changed })
	return want, changed
}

// Idle reports whether name is a member to which no stream is wanted.
func (p *Plan) Idle(name mesh.ClusterName) (idle bool) {
	p.with(name, func(m *member) { idle = !m.want.Stream })
	return idle
}

// Expected reports whether name is a member that should respond, because the last dial to it has not failed.
func (p *Plan) Expected(name mesh.ClusterName) (expected bool) {
	p.with(name, func(m *member) { expected = !m.failed })
	return expected
}

// Followed reports whether the catalogue of a member is to be held at all; see [peering.Options].Fetch.
func (p *Plan) Followed(name mesh.ClusterName) (followed bool) {
	if p.options.Fetch == nil || p.options.Fetch(string(name)) {
		return true
	}
	p.with(name, func(m *member) {
		near := func(walk []mesh.ClusterName) bool { return slices.Contains(nearest(walk), name) }
		followed = m.want.Stream || slices.ContainsFunc(p.walks, near)
	})
	return followed
}

// Hurry makes heartbeats frequent on all streams, until the result is called.
func (p *Plan) Hurry() (end func()) {
	add := func(n int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.hurried += n
		p.decide()
	}
	add(1)
	return func() { add(-1) }
}

// Mutual reports whether a member must want a stream from this cluster, whatever it imports.
func (p *Plan) Mutual(name mesh.ClusterName) (mutual bool) {
	p.with(name, func(m *member) {
		mutual = !p.sparse()
		for i := range min(len(p.walks), p.options.Neighbours) {
			mutual = mutual || p.walks[i^1][0] == name // its walk i starts with this cluster
		}
	})
	return mutual
}

// Hold asks for streams to these members for the next minute.
func (p *Plan) Hold(names ...mesh.ClusterName) {
	p.hold(func(until time.Time) {
		for _, name := range names {
			if m := p.members[name]; m != nil {
				m.heldUntil = until
			}
		}
	})
}

// HoldAll asks for streams to all members, for as long as it takes to open them and a minute more.
func (p *Plan) HoldAll() {
	p.hold(func(until time.Time) { p.allHeld = until.Add(p.perMember(time.Second / dialsPerSecond)) })
}

func (p *Plan) hold(set func(until time.Time)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	if p.sparse() {
		set(time.Now().Add(holdFor))
		p.decide()
		poke(p.dirty)
	}
}

// Holding records the catalogue that is held of a member; nil if there is none.
func (p *Plan) Holding(name mesh.ClusterName, c *mesh.Catalogue) {
	p.with(name, func(m *member) {
		if m.catalogue = c; c == nil {
			m.notice = notice{}
			p.fetchSoon(m)
		}
		p.confirm(m)
		poke(p.dirty)
	})
}

// TrustChanged must be called after each change of the federation document.
func (p *Plan) TrustChanged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	poke(p.dirty)
}

// Run follows the use of services, paces fetches and batches notices, until ctx ends.
func (p *Plan) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { p.giveTurns(ctx) })
	work.Go(func() { p.batchNotices(ctx) })
	var uses <-chan struct{}
	if p.options.WatchUses != nil {
		uses = p.options.WatchUses(ctx)
	}
	for all := true; ; {
		var released <-chan time.Time
		if next := p.judge(all); !next.IsZero() {
			released = time.After(time.Until(next))
		}
		if !backoff.Sleep(ctx, usesEvery) {
			return
		}
		all = false
		select {
		case <-uses:
			all = true
		case <-p.dirty:
		case <-released:
		case <-ctx.Done():
			return
		}
	}
}

// judge finds out which members export a service that is in use: all of them, or those with a new catalogue. It returns
// when the next hold, linger or wait for a subscription ends, or zero.
func (p *Plan) judge(all bool) (next time.Time) {
	p.mu.Lock()
	p.refresh()
	trust, due := p.trust, map[*member]*mesh.Catalogue{}
	for _, m := range p.members {
		switch {
		case !p.sparse():
			m.judged, m.used = nil, true // no stream closes before its use is known, when the federation grows
		case all || m.judged != m.catalogue || m.catalogue == nil && m.used:
			due[m] = m.catalogue
		}
	}
	p.mu.Unlock()
	used := map[*member]bool{}
	if len(due) > 0 {
		uses := peering.Uses(func(_, _, _ string) bool { return true })
		if p.options.Uses != nil {
			uses = p.options.Uses()
		}
		for m, c := range due {
			used[m] = isUsed(c, trust.Self, uses)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for m, c := range due {
		if m.used && !used[m] {
			m.usedUntil = time.Now().Add(linger)
		}
		m.judged, m.used = c, used[m]
	}
	p.decide()
	return p.nextRelease()
}

// nextRelease needs mu.
func (p *Plan) nextRelease() (next time.Time) {
	now := time.Now()
	consider := func(until time.Time) {
		if until.After(now) && (next.IsZero() || until.Before(next)) {
			next = until
		}
	}
	consider(p.allHeld)
	for _, m := range p.members {
		consider(m.heldUntil)
		consider(m.usedUntil)
		if since, absent := p.absentSince(m.independent); absent {
			consider(since.Add(seekAfter))
		}
	}
	return next
}

func isUsed(c *mesh.Catalogue, self mesh.ClusterName, uses peering.Uses) bool {
	if c == nil {
		return false
	}
	for name, service := range c.Services {
		if mesh.Admits(service.To, self) && uses(string(c.Cluster), name.Namespace, name.Name) {
			return true
		}
	}
	return false
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
