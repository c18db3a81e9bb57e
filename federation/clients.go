package federation

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
)

const (
	clientsTimeout  = 2 * time.Second
	maxClientsBytes = 256 << 10
)

// AskClients asks members which of their workloads call a service. The result omits the members that do not respond in
// time, and those of release 0.3.0.
func (c *Core) AskClients(ctx context.Context, names []mesh.ClusterName,
	r *peerrpc.ListClientsRequest) map[mesh.ClusterName]*peerrpc.ListClientsResponse {
	return members.Ask(ctx, c.members, names, clientsTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*peerrpc.ListClientsResponse, error) {
			return peerrpc.NewClientsClient(conn).ListClients(ctx, r, grpc.MaxCallRecvMsgSize(maxClientsBytes))
		})
}

// clientsServer implements peerrpc.ClientsServer.
type clientsServer struct {
	peerrpc.UnimplementedClientsServer
	core   *Core
	budget members.Budget
}

// ListClients responds to another member.
func (s *clientsServer) ListClients(ctx context.Context, r *peerrpc.ListClientsRequest) (*peerrpc.ListClientsResponse, error) {
	list := s.core.config.ListClients
	if list == nil {
		return s.UnimplementedClientsServer.ListClients(ctx, r)
	}
	return members.Spend(ctx, s.budget, func(peer mesh.ClusterName) (*peerrpc.ListClientsResponse, error) { return list(peer, r), nil })
}
