package xdsserver

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
)

const (
	// catalogueWait is how long the members' catalogues may take to arrive after the confirmation of a restore.
	catalogueWait = 10 * time.Second
	// restorePoll is how often a waiting stream asks again. Neither that time nor an empty catalogue leads to a new plan.
	restorePoll = 500 * time.Millisecond
)

// restore tells when running proxies know more than the control plane: from the start with a backup until its members are
// confirmed and have sent their catalogues. Such a proxy gets only [build.Plan.SinceRestore].
type restore struct {
	until atomic.Int64 // Unix nanoseconds; 0 without a restore, and unconfirmed before the confirmation
	// first is the first complete snapshot, until the confirmation.
	first atomic.Pointer[world.Snapshot]
}

const unconfirmed = math.MaxInt64

// observe takes each snapshot before a plan of it is served.
func (r *restore) observe(s *world.Snapshot, now time.Time) {
	if s.Identity != nil && len(s.Identity.Unconfirmed) > 0 {
		r.until.Store(unconfirmed)
		if s.Ready {
			r.first.CompareAndSwap(nil, s)
		}
	} else {
		r.first.Store(nil)
		r.until.CompareAndSwap(unconfirmed, now.Add(catalogueWait).UnixNano())
	}
}

// incomplete reports whether a plan lacks members because of a restore.
func (r *restore) incomplete(plan *build.Plan, now func() time.Time) bool {
	if until := r.until.Load(); until == 0 || now().UnixNano() >= until {
		return false
	}
	s := plan.Snapshot()
	silent := func(m mesh.Member) bool { return m.Name != s.Identity.Self && s.Remote.At(m.Name) == nil }
	return s.Identity != nil && (len(s.Identity.Unconfirmed) > 0 || plan.Behind() > 0 || slices.ContainsFunc(s.Identity.Members, silent))
}

// sinceRestore is [connection.state] while a plan is incomplete. The proxy is not greeted, so that it keeps using its reserve at once.
func (c *connection) sinceRestore(plan *build.Plan) (state xds.State, ok bool) {
	first := c.restore.first.Load()
	if first == nil || plan == c.partOf {
		return xds.State{}, false
	}
	whole, selection := plan.Select(c.id, c.demand.current, *c.selection)
	c.partOf = plan
	c.takeAll(selection.TakesAll())
	return plan.SinceRestore(first, c.id, feature.Set(c.announced.Load()), whole), true
}
