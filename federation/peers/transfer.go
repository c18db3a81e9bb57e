package peers

import (
	"isthmus.dev/isthmus/federation/internal/transfer"
	"isthmus.dev/isthmus/internal/rpc/transferadmin"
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

// Transfer returns the admin API that moves the role of the authority to another member.
func (c *Core) Transfer() transferadmin.TransferServer { return c.transfer.Admin() }
