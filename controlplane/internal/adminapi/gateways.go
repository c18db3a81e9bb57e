package adminapi

import (
	"context"
	"errors"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/hint"
)

// Gateways implements adminrpc.GatewaysServer.
type Gateways struct {
	adminrpc.UnimplementedGatewaysServer
	// Find is platform.Cluster.Gateways.
	Find  func(ctx context.Context, given []string) ([]string, error)
	Peers *peers.Core
}

// SetGateways publishes this cluster's addresses in the federation document.
func (g Gateways) SetGateways(ctx context.Context, r *adminrpc.GatewayAddresses) (*adminrpc.GatewayAddresses, error) {
	if _, err := document.ParseGateways(r.GetAddresses()); err != nil {
		return nil, hint.Code(err, "usage")
	}
	addresses, err := g.Find(ctx, r.GetAddresses())
	if err != nil {
		return nil, err
	}
	if len(addresses) == 0 {
		return nil, hint.Wrap(hint.Code(errors.New("no gateway address was given"), "usage"), "for example: isthmus cluster set-gateway 192.0.2.10:15443")
	}
	return &adminrpc.GatewayAddresses{Addresses: addresses}, g.Peers.Move(ctx, addresses)
}
