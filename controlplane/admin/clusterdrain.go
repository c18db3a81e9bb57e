package admin

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
)

// drainServer implements adminrpc.DrainServer.
type drainServer struct {
	adminrpc.UnimplementedDrainServer
	drain *clusterdrain.Controller
	mesh  *meshServer
}

// SetDrained drains this cluster, or ends that.
func (s *drainServer) SetDrained(ctx context.Context, r *adminrpc.SetDrainedRequest) (*adminrpc.SetDrainedResponse, error) {
	return &adminrpc.SetDrainedResponse{}, s.drain.Set(ctx, r.GetDrained())
}

// DrainStatus reports where this cluster's traffic goes while it is drained, and how much still arrives.
func (s *drainServer) DrainStatus(ctx context.Context, _ *adminrpc.DrainStatusRequest) (*adminrpc.DrainStatusResponse, error) {
	return s.drain.Status(ctx, s.mesh.open(ctx))
}
