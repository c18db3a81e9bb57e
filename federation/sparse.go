package federation

import (
	"context"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// renewHolds is how often a lasting reason for streams is repeated to the plan, which keeps them for a minute.
const renewHolds = 10 * time.Second

// reachedIdle leaves the state of a member without a stream to gossip, unless gossip cannot reach the member.
func (c *Core) reachedIdle(member mesh.ClusterName, responded, relayed bool) {
	if relayed {
		c.gossip.Report(member, true)
	} else {
		c.gossip.Forget(member)
	}
	if responded {
		c.catchUp.Answered(member)
	}
}

// holdStreams keeps streams to all members while their metrics are recorded, or while only this cluster can tell them
// its addresses.
func (c *Core) holdStreams(ctx context.Context) error {
	for unlisted := false; ; {
		before := unlisted // the authority cluster normally lists an address within a moment
		if unlisted = c.addresses.Pending() != nil; c.config.Calls.Record || unlisted && before {
			c.plan.HoldAll()
		}
		if !backoff.Sleep(ctx, renewHolds) {
			return nil
		}
	}
}
