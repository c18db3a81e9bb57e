package federation

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
)

const (
	previewTimeout = 3 * time.Second
	// maxPreviewBytes has room for the 10,000 services of a catalogue.
	maxPreviewBytes = 1 << 20
)

// drainMark is the first catalogue version since this cluster was last drained or undrained.
type drainMark struct {
	drained bool
	version mesh.CatalogueVersion
}

// publish publishes the exporter's latest result, and notes a change of the drain flag.
func (c *Core) publish(e catalog.Exports) error {
	if err := c.publisher.Publish(e); err != nil {
		return err
	}
	drained := c.exporter.last.Load().view.Drained
	if h := c.publisher.Published(); h != nil {
		c.plan.Published(h.Version(), h.Manifest.GetChain()[0], drained, e.Services())
	}
	if mark := c.drainMark.Load(); mark == nil || mark.drained != drained {
		c.drainMark.Store(&drainMark{drained, c.publisher.Current()})
	}
	return nil
}

// DrainAcknowledged reports for each connected member whether it has a catalogue in which the drain flag has this value.
func (c *Core) DrainAcknowledged(drained bool) map[mesh.ClusterName]bool {
	mark, out := c.drainMark.Load(), map[mesh.ClusterName]bool{}
	for member, acked := range c.publisher.Subscribers() {
		out[member] = mark != nil && mark.drained == drained && acked.Compare(mark.version) >= 0
	}
	for member := range c.members.Bystanders() {
		out[member] = true // it reads the flag before its first request
	}
	return out
}

// PreviewDrain asks the other members where their traffic goes while this cluster is drained. The result omits those that
// do not respond in time, and those of release 0.3.0.
func (c *Core) PreviewDrain(ctx context.Context) map[mesh.ClusterName]*peerrpc.PreviewDrainResponse {
	bystanders := c.members.Bystanders()
	asked := slices.DeleteFunc(c.members.Names(), func(member mesh.ClusterName) bool { _, ok := bystanders[member]; return ok })
	out := members.Ask(ctx, c.members, asked, previewTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*peerrpc.PreviewDrainResponse, error) {
			return peerrpc.NewDrainClient(conn).PreviewDrain(ctx, &peerrpc.PreviewDrainRequest{}, grpc.MaxCallRecvMsgSize(maxPreviewBytes))
		})
	for member := range bystanders {
		out[member] = &peerrpc.PreviewDrainResponse{} // it sends no traffic here
	}
	return out
}

// drainServer implements peerrpc.DrainServer.
type drainServer struct {
	peerrpc.UnimplementedDrainServer
	core   *Core
	budget members.Budget // a preview reads all routes of this cluster
}

// PreviewDrain responds to a member about its own services.
func (s *drainServer) PreviewDrain(ctx context.Context, r *peerrpc.PreviewDrainRequest) (*peerrpc.PreviewDrainResponse, error) {
	preview := s.core.config.PreviewDrain
	if preview == nil {
		return s.UnimplementedDrainServer.PreviewDrain(ctx, r)
	}
	return members.Spend(ctx, s.budget, preview)
}
