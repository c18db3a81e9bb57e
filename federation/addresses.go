package federation

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gateways/addresses"
	"isthmus.dev/isthmus/federation/hubs"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// Addresses returns the service for the gateway addresses that the federation document does not list.
func (c *Core) Addresses() *addresses.Service { return c.addresses }

// Hubs returns the service that gives members their ports at hubs.
func (c *Core) Hubs() *hubs.Service { return c.hubs }

func (c *Core) newHubs() *hubs.Service {
	return hubs.New(hubs.Config{
		Membership: c.membership, Ports: c.config.HubPorts, Conn: c.members.Conn, Withdraw: c.addresses.Withdraw,
		InUse: c.config.KeepsTunnels, Log: c.log,
	})
}

func (c *Core) newAddresses(dialer *tunnel.Dialer) *addresses.Service {
	return addresses.New(addresses.Config{
		Table: c.config.State.moves, Documents: c.membership.Roster().Watch, OnLoopback: c.gateways.OnLoopback, Resolve: c.gateways.Resolve,
		Publish: c.client.Move, Contacts: c.members.Contacts, Gossip: c.gossip.Members, Redial: c.subscriber.Nudge, Log: c.log,
		Subscribe: func(member mesh.ClusterName) { c.plan.Hold(member) },
		Discarded: func(v document.Version) bool {
			dropped, err := c.membership.Roster().Dropped()
			return err == nil && slices.ContainsFunc(dropped, func(d *document.Sealed) bool { return d.Version == v })
		},
		Handshake: func(ctx context.Context, member mesh.ClusterName, at mesh.Gateway) error {
			conn, err := dialer.Through(at).Dial(ctx, member, mesh.ALPNSync)
			if err == nil {
				_ = conn.Close() // the handshake is the result
			}
			return err
		},
	})
}
