package federation

import (
	"maps"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
)

// newTransfer builds the part that moves the role of the authority. It dials the successor directly and never through a
// relay, because new clusters must reach the authority's gateway to join.
func (c *Core) newTransfer() *transfer.Service {
	m := c.membership
	return transfer.New(transfer.Config{
		Standing: m.Transfers(), Roster: m.Roster(), Tokens: m.Tokens(), Self: m.Self, Dial: c.dialer.Dial,
		Subscribers: c.subscribers, Terms: c.terms, Log: c.log,
	})
}

// subscribers returns the members that subscribe to this cluster, and those that need not.
func (c *Core) subscribers() map[mesh.ClusterName]mesh.CatalogueVersion {
	out := c.publisher.Subscribers()
	maps.Insert(out, maps.All(c.members.Bystanders()))
	return out
}

// terms returns the term of each member that responds. One that gets its documents from its neighbours counts as current.
func (c *Core) terms() map[mesh.ClusterName]uint64 {
	terms, own := map[mesh.ClusterName]uint64{}, c.document().Term
	for _, peer := range c.members.Contacts() {
		if peer.Since(time.Time{}) == members.Unasked {
			terms[peer.Cluster] = own
		} else if peer.Responds() {
			terms[peer.Cluster] = peer.Document.Term
		}
	}
	return terms
}

// Transfer returns the admin API that moves the role of the authority to another member.
func (c *Core) Transfer() adminrpc.TransferServer { return c.transfer.Admin() }
