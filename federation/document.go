package federation

import (
	"context"
	"errors"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// document is the version held.
func (c *Core) document() streams.DocumentVersion {
	if current := c.membership.Roster().Current(); current != nil {
		return streams.DocumentVersion{Term: current.Version.Term, Seq: current.Version.Seq, Hash: current.Hash, Origin: c.membership.Roster().Origin()}
	}
	return streams.DocumentVersion{}
}

// keys are the hashes of the members' intermediate CA keys.
func (c *Core) keys() map[mesh.TrustDomain][][32]byte {
	if current := c.membership.Roster().Current(); current != nil {
		return current.Keys()
	}
	return nil
}

// followDocument tells everybody when the federation document has changed, or an address of a gateway in it. The new anchors go out before catalogues of a
// new member can come in.
func (c *Core) followDocument(ctx context.Context) error {
	documents, addresses := c.membership.Roster().Watch(ctx), c.gateways.Watch(ctx)
	moves := c.config.State.moves.Moved(ctx)
	for {
		select {
		case <-documents:
		case <-addresses:
		case <-moves:
		}
		if ctx.Err() != nil {
			return nil
		}
		if err := c.config.Send(ctx, mesh.SetTrust{Trust: c.gateways.Trust()}); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		if _, member := c.membership.Self(); !member {
			if err := c.publisher.Forget(); err != nil {
				c.log.Error("cannot delete this cluster's catalogue after leaving the federation", "err", err)
			}
		}
		c.tunnel.TrustChanged()
		c.publisher.DocumentChanged()
		c.subscriber.TrustChanged()
		c.gossip.TrustChanged()
		c.relay.TrustChanged()
	}
}

// takeDocuments appends documents a member sent; the roster verifies each. Two truths are an alarm and the first one is
// kept; they do not end the stream, for the member's services are still verified by what is held here.
func (c *Core) takeDocuments(from mesh.ClusterName, chain []*documentpb.Signed) error {
	for _, signed := range chain {
		err := c.membership.Roster().Advance(signed)
		if err == nil {
			continue
		}
		alarm := errors.As(err, new(*document.Alarm))
		if c.refused.Note(from, err) {
			message := "rejected a federation document from a member"
			if alarm {
				message = "two different signed federation documents have the same version, keeping the first"
				c.records.RecordAlarm("document", from, err)
			}
			c.log.Error(message, "peer", from, "err", err, "hint", hint.Of(err))
		}
		if alarm {
			return nil
		}
		return err
	}
	return nil
}

// followKept tells the members' streams when there is more for them to keep.
func (c *Core) followKept(ctx context.Context) error {
	entries, guarded := c.records.Audit.Watch(ctx), c.membership.Guarded(ctx)
	for open := true; open; {
		select {
		case _, open = <-entries:
		case _, open = <-guarded:
		}
		c.publisher.DocumentChanged()
	}
	return nil
}
