package authority

import (
	"context"
	"errors"
	"time"

	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// confirmEvery is how often a cluster that was restored from a backup checks whether it has caught up.
const confirmEvery = 200 * time.Millisecond

// Confirm waits until a cluster that was restored from a backup holds the newest federation document, and then calls
// [membership.Membership.Confirm]. The authority needs to hear from every member, a member only from the authority.
// On any other cluster Confirm returns at once.
func (c *Controller) Confirm(ctx context.Context) error {
	tick := time.NewTicker(confirmEvery)
	defer tick.Stop()
	for logged := ""; c.membership.Unconfirmed(); {
		if err := c.confirmOnce(); err != nil && !errors.Is(err, membership.ErrMoved) && err.Error() != logged {
			logged = err.Error()
			c.config.Log.Warn("cannot resume after the restore from a backup yet", "err", err, "hint", hint.Of(err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (c *Controller) confirmOnce() error {
	d := c.membership.Roster().Current()
	if d == nil || c.membership.Roster().OnHold() {
		return nil
	}
	self, _ := c.membership.Self()
	authority, current := d.Authority().Name, map[mesh.ClusterName]bool{self: true}
	if authority == self {
		c.config.Members.HoldAll()
	}
	for _, p := range c.config.Members.Contacts() {
		current[p.Cluster] = p.Since(c.since) == members.Reported && !lacks(c.config.Document(), p.Document)
	}
	for _, blocked := range c.membership.Roster().Blocked() { // it cannot report, and the administrator may mean to evict it
		current[blocked] = authority == self
	}
	for _, m := range d.Members {
		if !current[m.Name] && (authority == self || m.Name == authority) {
			return c.membership.Suspended()
		}
	}
	return c.membership.Confirm(d)
}
