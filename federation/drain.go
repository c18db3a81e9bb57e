package federation

import (
	"cmp"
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

// drainMark is the first catalogue since a drain flag last changed.
type drainMark struct {
	drained bool
	version mesh.CatalogueVersion
	since   time.Time
}

// drainMarks has the cluster's mark under the zero name, and one for each export that has been drained since the leader started.
type drainMarks map[mesh.ServiceName]drainMark

// publish publishes the exporter's latest result, and notes the changes of drain flags.
func (c *Core) publish(e catalog.Exports) error {
	if err := c.publisher.Publish(e); err != nil {
		return err
	}
	drained, services := c.exporter.last.Load().view.Drained, e.Services()
	if h := c.publisher.Published(); h != nil {
		c.plan.Published(h.Version(), h.Manifest.GetChain()[0], drained, services)
	}
	before, marks := c.marks(), drainMarks{}
	note := func(name mesh.ServiceName, drained bool) {
		mark, known := before[name]
		if !known || mark.drained != drained {
			mark = drainMark{drained, c.publisher.Current(), time.Now()}
		}
		marks[name] = mark
	}
	note(mesh.ServiceName{}, drained)
	for _, s := range services {
		if _, known := before[s.Name]; known || s.Drained {
			note(s.Name, s.Drained)
		}
	}
	c.drainMarks.Store(&marks)
	return nil
}

func (c *Core) marks() drainMarks { return *cmp.Or(c.drainMarks.Load(), &drainMarks{}) }

// DrainAcknowledged reports for each connected member whether it has a catalogue in which a drain flag has this value, and for how
// long that has been published. The flag is that of a service or, for the zero name, of the cluster.
func (c *Core) DrainAcknowledged(service mesh.ServiceName, drained bool) (out map[mesh.ClusterName]bool, age time.Duration) {
	mark, known := c.marks()[service]
	published := mark.drained == drained && (known || service != mesh.ServiceName{})
	if published {
		age = time.Since(mark.since)
	}
	out = map[mesh.ClusterName]bool{}
	for member, acked := range c.publisher.Subscribers() {
		out[member] = published && acked.Compare(mark.version) >= 0
	}
	for member := range c.members.Bystanders() {
		out[member] = true // it reads the flag before its first request
	}
	return out, age
}

// PreviewDrain asks the other members where their traffic goes while a service of this cluster is drained or, for the zero name,
// the whole cluster. The result omits those that do not respond in time.
func (c *Core) PreviewDrain(ctx context.Context, service mesh.ServiceName) map[mesh.ClusterName]*peerrpc.PreviewDrainResponse {
	bystanders := c.members.Bystanders()
	asked := slices.DeleteFunc(c.members.Names(), func(member mesh.ClusterName) bool { _, ok := bystanders[member]; return ok })
	request := &peerrpc.PreviewDrainRequest{Namespace: service.Namespace, Name: service.Name}
	out := members.Ask(ctx, c.members, asked, previewTimeout,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*peerrpc.PreviewDrainResponse, error) {
			return peerrpc.NewDrainClient(conn).PreviewDrain(ctx, request, grpc.MaxCallRecvMsgSize(maxPreviewBytes))
		})
	for member := range bystanders {
		out[member] = &peerrpc.PreviewDrainResponse{ForService: service.Name != ""} // it sends no traffic here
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
	return members.Spend(ctx, s.budget, func(caller mesh.ClusterName) (*peerrpc.PreviewDrainResponse, error) {
		return preview(caller, mesh.ServiceName{Namespace: r.GetNamespace(), Name: r.GetName()})
	})
}
