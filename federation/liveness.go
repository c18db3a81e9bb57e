package federation

import (
	"context"
	"time"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
)

// staleAfter is the silence after which MeshSettings may withdraw an exporter's endpoints. It outlasts a leader failover.
const staleAfter = 30 * time.Second

func (c *Core) newMembers() *members.Set {
	return members.New(members.Config{
		Trust: c.membership.Trust, Plan: c.plan, Streams: c.Streams, Dialer: c.dialer, Issuer: c.membership.Issuer, Log: c.log,
		Gossip: func() []gossip.Peer { return c.gossip.Members() }, Nudge: func(member mesh.ClusterName) { c.subscriber.Nudge(member) },
	})
}

// Verdicts returns the state of the other members, in the document's order.
func (c *Core) Verdicts() []Verdict { return c.members.Verdicts() }

// Members is Verdicts without the reasons and the catalogues.
func (c *Core) Members() (out []gossip.Peer) {
	for _, v := range c.members.Verdicts() {
		out = append(out, v.Peer)
	}
	return out
}

// Streams gives the other members by name, with how the streams of their catalogues are.
func (c *Core) Streams() []streams.PeerStatus { return c.subscriber.Status() }

// LeftOut is what of the services that clusters export is not used as it is, by cluster: what this one may not announce, and what
// it does not take over from others.
func (c *Core) LeftOut() map[mesh.ClusterName][]mesh.Finding {
	out := map[mesh.ClusterName][]mesh.Finding{}
	if self, member := c.membership.Self(); member {
		out[self] = c.exportFindings(self)
	}
	for _, peer := range c.members.Contacts() {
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
		c.members.Gossiped()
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
