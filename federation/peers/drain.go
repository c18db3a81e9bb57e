package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/rpc/drainsync"
	"isthmus.dev/isthmus/mesh"
)

const (
	previewTimeout = 3 * time.Second
	// maxPreviewBytes has room for the 10,000 services of a catalogue.
	maxPreviewBytes = 1 << 20
	askAtOnce       = 32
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
	for member := range c.bystanders() {
		out[member] = true // it reads the flag before its first request
	}
	return out
}

// PreviewDrain asks the other members where their traffic goes while this cluster is drained. The result omits those that
// do not respond in time, and those of release 0.3.0.
func (c *Core) PreviewDrain(ctx context.Context) map[mesh.ClusterName]*drainsync.PreviewDrainResponse {
	out := map[mesh.ClusterName]*drainsync.PreviewDrainResponse{}
	for member := range c.bystanders() {
		out[member] = &drainsync.PreviewDrainResponse{} // it sends no traffic here
	}
	asked := slices.DeleteFunc(c.others(), func(member mesh.ClusterName) bool { return out[member] != nil })
	c.connect(ctx, asked...)
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	var mu sync.Mutex // guards out
	var group errgroup.Group
	group.SetLimit(askAtOnce)
	for _, member := range asked {
		conn := c.telemetry.Connection(member)
		if conn == nil {
			continue
		}
		group.Go(func() error {
			limit := grpc.MaxCallRecvMsgSize(maxPreviewBytes)
			preview, err := drainsync.NewDrainClient(conn).PreviewDrain(ctx, &drainsync.PreviewDrainRequest{}, limit)
			if err != nil {
				c.log.Debug("a member sent no drain preview", "peer", member, "err", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			out[member] = preview
			return nil
		})
	}
	_ = group.Wait() // no goroutine returns an error
	return out
}

// drainServer implements drainsync.DrainServer.
type drainServer struct {
	drainsync.UnimplementedDrainServer
	core *Core
	// busy is full while a preview is computed, and for as long again. A preview reads all routes of this cluster, and
	// members must not be able to use more than half a CPU for that.
	busy chan struct{}
}

func newDrainServer(c *Core) *drainServer {
	return &drainServer{core: c, busy: make(chan struct{}, 1)}
}

// PreviewDrain responds to a member about its own services.
func (s *drainServer) PreviewDrain(ctx context.Context, r *drainsync.PreviewDrainRequest) (*drainsync.PreviewDrainResponse, error) {
	preview := s.core.config.PreviewDrain
	if preview == nil {
		return s.UnimplementedDrainServer.PreviewDrain(ctx, r)
	}
	peer, _ := tunnel.PeerCluster(ctx)
	if trust := s.core.membership.Trust(); trust == nil || peer == trust.Self {
		return nil, status.Error(codes.PermissionDenied, "only another member can request a drain preview")
	} else if _, member := trust.Member(peer); !member {
		return nil, status.Errorf(codes.PermissionDenied, "cluster %q is not a member of %s", peer, trust.Federation)
	}
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	began := time.Now()
	defer func() { time.AfterFunc(time.Since(began), func() { <-s.busy }) }()
	return preview(peer)
}
