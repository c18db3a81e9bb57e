package federation

import (
	"context"
	"fmt"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// followWithin is how long a member may take to follow the authority cluster before `isthmus check` names it.
const followWithin = 30 * time.Second

// offerDocuments lets a member that missed a root CA rotation catch up, although it may not know this cluster's address.
func (c *Core) offerDocuments(ctx context.Context, member mesh.ClusterName) {
	if err := c.tunnel.Offer(ctx, c.dialer, member); err != nil {
		c.log.Debug("a member accepted no offer of federation documents", "peer", member, "err", err)
	}
}

// takeOffers fetches documents over the connections that peers open for that, until the tunnel ends. A peer is not
// authenticated, so a rejected document counts against no member.
func (c *Core) takeOffers(ctx context.Context) error {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	roster, offers := c.membership.Roster(), c.tunnel.Offers()
	for conn, err := offers.Accept(); err == nil; conn, err = offers.Accept() {
		held := roster.Current()
		if held == nil {
			_ = conn.Close()
			continue
		}
		fetches.Go(func() {
			if _, err := catchup.Missed(ctx, conn, catchup.Have{Version: held.Version, Marks: roster.Marks()}, roster.Advance); err != nil {
				c.log.Debug("an offer of federation documents failed", "err", err)
			}
			if now := roster.Current(); now != nil && now != held {
				c.log.Info("caught up with the federation document from an offer", "from", held.Version.Seq, "version", now.Version.Seq)
			}
		})
	}
	return nil
}

// checkFollowers names the members that do not follow this cluster, if it is the authority.
func (c *Core) checkFollowers() []health.Check {
	current := c.membership.Roster().Current()
	if current == nil || !c.membership.IsAuthority() {
		return nil
	}
	var strays []string
	about := c.plan.Absent(followWithin)
	for _, name := range about {
		strays = append(strays, string(name)+" (not connected)")
	}
	if reports := c.reporter.Reports(); time.Since(current.Issued) > followWithin {
		for _, m := range current.Members {
			// A member that has just connected reports its old document first.
			r := reports[m.Name]
			if r.Report != nil && r.Report.Document != current.Version && time.Since(r.At) > followWithin {
				strays = append(strays, fmt.Sprintf("%s (has document %s)", m.Name, r.Report.Document))
				about = append(about, m.Name)
			}
		}
	}
	if len(strays) == 0 {
		return nil
	}
	self, _ := c.membership.Self()
	return []health.Check{{
		ID: "followers", Status: health.Warn, Members: about,
		Message: "members that do not follow the authority cluster may miss evictions, and cannot renew their CA: " + hint.Several(strays, 10),
		Hint: fmt.Sprintf("run 'isthmus check' on those clusters; if one has an old address of this cluster, run there: "+
			"isthmus cluster set-gateway --for %s HOST:PORT", self),
	}}
}
