package peers

import (
	"isthmus.dev/isthmus/federation/internal/transfer"
	"isthmus.dev/isthmus/internal/rpc/transferadmin"
	"isthmus.dev/isthmus/mesh"
)

// newTransfer builds the part that moves the role of the authority. It dials the successor directly and never through a
// relay, because new clusters must reach the authority's gateway to join.
func (c *Core) newTransfer() *transfer.Service {
	m := c.membership
	return transfer.New(transfer.Config{
		Standing: m.Transfers(), Roster: m.Roster(), Tokens: m.Tokens(), Self: m.Self, Dial: c.dialer.Dial,
		Subscribers: c.publisher.Subscribers, Log: c.log,
		Terms: func() map[mesh.ClusterName]uint64 {
			terms := map[mesh.ClusterName]uint64{}
			for _, peer := range c.subscriber.Status() {
				if peer.Connected {
					terms[peer.Cluster] = peer.Document.Term
				}
			}
			return terms
		},
	})
}

// Transfer returns the admin API that moves the role of the authority to another member.
func (c *Core) Transfer() transferadmin.TransferServer { return c.transfer.Admin() }
