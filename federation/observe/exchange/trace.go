package exchange

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// tracesPerSecond is how often another cluster may ask for a trace, and tracesAtOnce in one go.
	tracesPerSecond, tracesAtOnce = 10, 50
	// maxTrace bounds what one answers, in bytes.
	maxTrace = 1 << 20
	// mostAsked is up to how many members all are asked for their part of a trace; of more only those that it is known to have been in.
	mostAsked   = 50
	traceWithin = 10 * time.Second
)

// tracers limits the rate of trace requests from each cluster.
type tracers struct {
	mu     sync.Mutex // guards limits
	limits map[mesh.ClusterName]*rate.Limiter
}

func (t *tracers) allow(peer mesh.ClusterName) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.limits[peer] == nil {
		if t.limits == nil {
			t.limits = map[mesh.ClusterName]*rate.Limiter{}
		}
		t.limits[peer] = rate.NewLimiter(tracesPerSecond, tracesAtOnce)
	}
	return t.limits[peer].Allow()
}

// Traces implements peerrpc.SyncServer: it returns the spans of a trace that the calling member may see.
func (s *Service) Traces(ctx context.Context, r *observepb.TracesRequest) (*observepb.TracesResponse, error) {
	peer, _ := tunnel.PeerCluster(ctx)
	if !s.tracers.allow(peer) {
		return nil, status.Errorf(codes.ResourceExhausted, "cluster %q requests more than %d traces per second", peer, tracesPerSecond)
	}
	var id traffic.TraceID
	exporter := s.observed()
	if copy(id[:], r.GetId()) != len(r.GetId()) || exporter == nil {
		return nil, status.Error(codes.FailedPrecondition, "the trace ID is invalid, or this cluster has not joined a federation")
	}
	if s.config.Calls.Spans == nil {
		return &observepb.TracesResponse{}, nil
	}
	return exporter.Trace(peer, s.config.Calls.Spans(id)), nil
}

// TracePart is what another cluster has said of a trace.
type TracePart struct {
	Spans  []traffic.Span
	Hidden int // spans that it does not show
}

// Trace asks the other clusters what they have seen of a request, all at once, until ctx ends. In are those that it is known to have been in. Missing did not
// answer.
func (s *Service) Trace(ctx context.Context, id traffic.TraceID, in []mesh.ClusterName) (parts map[mesh.ClusterName]TracePart, missing []mesh.ClusterName) {
	asked := s.config.Members.Names()
	if len(asked) >= mostAsked {
		asked = slices.DeleteFunc(asked, func(member mesh.ClusterName) bool { return !slices.Contains(in, member) })
	}
	responses := members.Ask(ctx, s.config.Members, asked, traceWithin,
		func(ctx context.Context, conn grpc.ClientConnInterface) (*observepb.TracesResponse, error) {
			return peerrpc.NewSyncClient(conn).Traces(ctx, &observepb.TracesRequest{Id: id[:]}, grpc.MaxCallRecvMsgSize(maxTrace))
		})
	parts = map[mesh.ClusterName]TracePart{}
	for member, r := range responses {
		spans, hidden, dropped := observe.ReadTrace(member, id, r)
		if dropped > 0 {
			s.config.Log.Warn("dropped invalid spans from a cluster", "cluster", member, "dropped", dropped)
		}
		parts[member] = TracePart{spans, hidden}
	}
	return parts, slices.DeleteFunc(asked, func(member mesh.ClusterName) bool { return responses[member] != nil })
}
