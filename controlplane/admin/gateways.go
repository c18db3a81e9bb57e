package admin

import (
	"context"
	"errors"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Gateways implements adminrpc.GatewaysServer and adminrpc.AddressesServer.
type Gateways struct {
	adminrpc.UnimplementedGatewaysServer
	adminrpc.UnimplementedAddressesServer
	// Find is platform.Cluster.Gateways.
	Find  func(ctx context.Context, given []string) ([]string, error)
	Peers *federation.Core
	// DeclaredHubs is set if the platform's configuration names this cluster's hubs, and would undo UseHubs.
	DeclaredHubs bool
}

// SetGateways sets this cluster's addresses.
func (g Gateways) SetGateways(ctx context.Context, r *adminrpc.GatewayAddresses) (*adminrpc.GatewayAddresses, error) {
	if _, err := document.ParseGateways(r.GetAddresses()); err != nil {
		return nil, hint.Code(err, "usage")
	}
	if len(r.GetAddresses()) > 0 { // before Find, which stops following the Kubernetes Service
		if err := g.Peers.Addresses().CheckOwn(ctx, r.GetAddresses()); err != nil {
			return nil, err
		}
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

// UseHubs replaces this cluster's addresses by ports at hubs.
func (g Gateways) UseHubs(ctx context.Context, r *adminrpc.UseHubsRequest) (*adminrpc.UseHubsResponse, error) {
	if g.DeclaredHubs {
		return nil, hint.Wrap(hint.Code(errors.New("the Helm value gateway.via names this cluster's hubs"), "usage"), "change that value instead")
	}
	gateways, err := g.Peers.Hubs().Use(ctx, r.GetHubs())
	return &adminrpc.UseHubsResponse{Addresses: addresses(&mesh.Member{Gateways: gateways})}, err
}

// GatewayPublication reports whether the authority cluster has accepted this cluster's addresses.
func (g Gateways) GatewayPublication(context.Context, *adminrpc.GatewayPublicationRequest) (*adminrpc.GatewayPublicationResponse, error) {
	out := &adminrpc.GatewayPublicationResponse{}
	if err := g.Peers.Addresses().Pending(); err != nil {
		out.Pending = err.Error()
	}
	return out, nil
}

// OverrideGateways sets or removes the addresses at which this cluster reaches another member.
func (g Gateways) OverrideGateways(ctx context.Context, r *adminrpc.OverrideGatewaysRequest) (*adminrpc.OverrideGatewaysResponse, error) {
	result, err := g.Peers.Addresses().Override(ctx, mesh.ClusterName(r.GetCluster()), r.GetAddresses())
	if err != nil {
		return nil, err
	}
	out := &adminrpc.OverrideGatewaysResponse{Addresses: result.InUse}
	if result.Unreachable != nil {
		out.Unreachable = result.Unreachable.Error()
	}
	return out, nil
}
