package observability

import (
	"context"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/internal/version"
)

// lookEvery is how often the clock is looked at: for who was silent for too long, and for certificates that end.
const lookEvery = 10 * time.Second

// healths are what gossip calls them.
var healths = map[gossip.State]event.Health{gossip.Ready: event.Up, gossip.Suspect: event.Unsure, gossip.Dead: event.Down, gossip.Left: event.Stopped}

// RecordEvents notes what happens until ctx ends.
func (c *Cluster) RecordEvents(ctx context.Context, federation Federation, events *event.Ring) error {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	state, peers, proxies := c.State.Watch(ctx), federation.Watch(ctx), c.Proxies.XDS.WatchStandings(ctx)
	last := c.moment(federation, nil, true)
	events.Add(time.Now(), event.Step(nil, last)...) // a follower that becomes the leader is ready already
	var held <-chan time.Time                        // fires when a warning that waits for a renewing proxy is due
	for {
		others := false
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-proxies:
		case <-held:
		case <-peers:
			others = true
		case <-tick.C:
			others = true
		}
		next := c.moment(federation, last, others)
		next.Stops = event.Stops(last, next)
		happened, again := c.Proxies.Renewals.Apply(time.Now(), event.Step(last, next))
		events.Add(time.Now(), happened...)
		if !again.IsZero() {
			held = time.After(time.Until(again))
		}
		last = next
	}
}

// moment is what is known now. What is known of each other cluster is looked up only if it may be another, and the clock with it.
func (c *Cluster) moment(federation Federation, last *event.Facts, others bool) *event.Facts {
	next := &event.Facts{Version: version.Get().Version, Snapshot: c.State.Snapshot(), Proxies: c.Proxies.XDS.Standings(), Document: c.Membership.Roster().Current()}
	if issuer := c.Membership.Issuer(); issuer != nil {
		next.IntermediateEnds = issuer.Certificate.NotAfter
	}
	if !others {
		next.Now, next.Members, next.LeftOut = last.Now, last.Members, last.LeftOut
		return next
	}
	var members, before []event.Member
	for _, p := range federation.Verdicts() {
		members = append(members, event.Member{Name: p.Name, Health: healths[p.State]})
	}
	if last != nil {
		before = last.Members
	}
	next.Now, next.Members, next.LeftOut = time.Now(), event.Settle(before, members), federation.LeftOut()
	return next
}
