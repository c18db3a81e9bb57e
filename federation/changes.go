package federation

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
)

const (
	changesTimeout  = 2 * time.Second
	maxChangesBytes = 256 << 10
)

// AskChanges asks members what changed about a service. The result omits the members that do not respond in time, and
// those of release 0.4.0 or earlier. A request without a name is not sent in a large federation, where it would open every stream.
func (c *Core) AskChanges(ctx context.Context, names []mesh.ClusterName,
	r *adminrpc.ChangesRequest) map[mesh.ClusterName]*adminrpc.ChangeReport {
	if r.GetName() == "" && !c.members.FullMesh() {
		return nil
	}
	return members.Ask(ctx, c.members, names, changesTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*adminrpc.ChangeReport, error) {
			return adminrpc.NewChangesClient(conn).ReportChanges(ctx, r, grpc.MaxCallRecvMsgSize(maxChangesBytes))
		})
}

// changesServer implements adminrpc.ChangesServer.
type changesServer struct {
	adminrpc.UnimplementedChangesServer
	core   *Core
	budget members.Budget
}

// ReportChanges responds to another member.
func (s *changesServer) ReportChanges(ctx context.Context, r *adminrpc.ChangesRequest) (*adminrpc.ChangeReport, error) {
	report := s.core.config.ReportChanges
	if report == nil {
		return s.UnimplementedChangesServer.ReportChanges(ctx, r)
	}
	return members.Spend(ctx, s.budget, func(peer mesh.ClusterName) (*adminrpc.ChangeReport, error) { return report(peer, r), nil })
}
