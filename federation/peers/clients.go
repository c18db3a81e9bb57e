package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/federation/internal/members"
	"isthmus.dev/isthmus/internal/rpc/clientsync"
	"isthmus.dev/isthmus/mesh"
)

const (
	clientsTimeout  = 2 * time.Second
	maxClientsBytes = 256 << 10
)

// AskClients asks members which of their workloads call a service. The result omits the members that do not respond in
// time, and those of release 0.3.0.
func (c *Core) AskClients(ctx context.Context, names []mesh.ClusterName,
	r *clientsync.ListClientsRequest) map[mesh.ClusterName]*clientsync.ListClientsResponse {
	return members.Ask(ctx, c.members, names, clientsTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*clientsync.ListClientsResponse, error) {
			return clientsync.NewClientsClient(conn).ListClients(ctx, r, grpc.MaxCallRecvMsgSize(maxClientsBytes))
		})
}

// clientsServer implements clientsync.ClientsServer.
type clientsServer struct {
	clientsync.UnimplementedClientsServer
	core   *Core
	budget members.Budget
}

// ListClients responds to another member.
func (s *clientsServer) ListClients(ctx context.Context, r *clientsync.ListClientsRequest) (*clientsync.ListClientsResponse, error) {
	list := s.core.config.ListClients
	if list == nil {
		return s.UnimplementedClientsServer.ListClients(ctx, r)
	}
	return members.Spend(ctx, s.budget, func(peer mesh.ClusterName) (*clientsync.ListClientsResponse, error) { return list(peer, r), nil })
}
