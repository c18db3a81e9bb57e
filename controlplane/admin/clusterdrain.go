package admin

import (
	"context"

	"isthmus.dev/isthmus/controlplane/internal/clusterdrain"
	"isthmus.dev/isthmus/internal/rpc/drainadmin"
)

// drainServer implements drainadmin.DrainServer.
type drainServer struct {
	drainadmin.UnimplementedDrainServer
	drain *clusterdrain.Controller
	mesh  *meshServer
}

// SetDrained drains this cluster, or ends that.
func (s *drainServer) SetDrained(ctx context.Context, r *drainadmin.SetDrainedRequest) (*drainadmin.SetDrainedResponse, error) {
	return &drainadmin.SetDrainedResponse{}, s.drain.Set(ctx, r.GetDrained())
}

// DrainStatus reports where this cluster's traffic goes while it is drained, and how much still arrives.
func (s *drainServer) DrainStatus(ctx context.Context, _ *drainadmin.DrainStatusRequest) (*drainadmin.DrainStatusResponse, error) {
	return s.drain.Status(ctx, s.mesh.open(ctx))
}
