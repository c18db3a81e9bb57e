package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/federation/internal/members"
	"isthmus.dev/isthmus/internal/rpc/changesync"
	"isthmus.dev/isthmus/mesh"
)

const (
	changesTimeout  = 2 * time.Second
	maxChangesBytes = 32 << 10
)

// AskChanges asks members what changed about a service. The result omits the members that do not respond in time, and
// those of release 0.4.0 or earlier.
func (c *Core) AskChanges(ctx context.Context, names []mesh.ClusterName,
	r *changesync.ChangesRequest) map[mesh.ClusterName]*changesync.ChangeReport {
	return members.Ask(ctx, c.members, names, changesTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*changesync.ChangeReport, error) {
			return changesync.NewChangesClient(conn).ReportChanges(ctx, r, grpc.MaxCallRecvMsgSize(maxChangesBytes))
		})
}

// changesServer implements changesync.ChangesServer.
type changesServer struct {
	changesync.UnimplementedChangesServer
	core   *Core
	budget members.Budget
}

// ReportChanges responds to another member.
func (s *changesServer) ReportChanges(ctx context.Context, r *changesync.ChangesRequest) (*changesync.ChangeReport, error) {
	report := s.core.config.ReportChanges
	if report == nil {
		return s.UnimplementedChangesServer.ReportChanges(ctx, r)
	}
	return members.Spend(ctx, s.budget, func(peer mesh.ClusterName) (*changesync.ChangeReport, error) { return report(peer, r), nil })
}
