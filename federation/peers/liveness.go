package peers

import (
	"context"
	"time"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
)

// staleAfter is the silence after which MeshSettings may withdraw an exporter's endpoints. It outlasts a leader failover.
const staleAfter = 30 * time.Second

// Members gives the other members in the document's order, with what gossip and streams say of them.
func (c *Core) Members() []gossip.Peer { return c.gossip.Members() }

// Streams gives the other members by name, with how the streams of their catalogues are.
func (c *Core) Streams() []streams.PeerStatus { return c.subscriber.Status() }

// LeftOut is what of the services that clusters export is not used as it is, by cluster: what this one may not announce, and what
// it does not take over from others.
func (c *Core) LeftOut() map[mesh.ClusterName][]mesh.Finding {
	out := map[mesh.ClusterName][]mesh.Finding{}
	if self, member := c.membership.Self(); member {
		out[self] = c.exportFindings(self)
	}
	for _, peer := range c.subscriber.Status() {
		out[peer.Cluster] = peer.Findings
	}
	return out
}

// Watch gives a value at the start and whenever Members or LeftOut may be others, several at once, until ctx ends. That a member
// was silent for too long is seen by who asks again.
func (c *Core) Watch(ctx context.Context) <-chan struct{} { return c.moved.Watch(ctx) }

// followLiveness dials members at once that gossip finds alive.
func (c *Core) followLiveness(ctx context.Context) error {
	for range c.gossip.Watch(ctx) {
		c.moved.Ring()
		for _, peer := range c.gossip.Members() {
			if peer.State != gossip.Suspect {
				c.plan.Gossiped(peer.Name, peer.State == gossip.Ready)
			}
			if peer.State == gossip.Ready && !c.plan.Idle(peer.Name) {
				c.subscriber.Nudge(peer.Name)
			}
		}
	}
	return nil
}

// signGossip and verifyGossip use the keys that sign catalogues.
func (c *Core) signGossip(message []byte) ([]byte, error) {
	signer, err := c.signer()
	if err != nil {
		return nil, err
	}
	return gossip.Sign(signer.Key, message)
}

func (c *Core) verifyGossip(member mesh.ClusterName, message, signature []byte) error {
	return gossip.Verify(c.subscriber.SignerKey(member), message, signature)
}
