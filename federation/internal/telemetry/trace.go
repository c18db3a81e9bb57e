package telemetry

import (
	"context"
	"sync"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "isthmus.dev/isthmus/api/observe"
	"isthmus.dev/isthmus/api/rpc/syncrpc"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// tracesPerSecond is how often another cluster may ask for a trace, and tracesAtOnce in one go.
	tracesPerSecond, tracesAtOnce = 10, 50
	// maxTrace bounds what one answers, in bytes.
	maxTrace = 1 << 20
	// mostAsked is up to how many members all are asked for their part of a trace; of more only those that it is known to have been in.
	mostAsked = 50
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

// Traces implements syncrpc.SyncServer: it returns the spans of a trace that the calling member may see.
func (s *Service) Traces(ctx context.Context, r *pb.TracesRequest) (*pb.TracesResponse, error) {
	peer, err := s.caller(ctx)
	if err != nil {
		return nil, err
	}
	if !s.tracers.allow(peer) {
		return nil, status.Errorf(codes.ResourceExhausted, "cluster %q requests more than %d traces per second", peer, tracesPerSecond)
	}
	var id traffic.TraceID
	exporter := s.observed()
	if copy(id[:], r.GetId()) != len(r.GetId()) || exporter == nil {
		return nil, status.Error(codes.FailedPrecondition, "the trace ID is invalid, or this cluster has not joined a federation")
	}
	if s.config.Calls.Spans == nil {
		return &pb.TracesResponse{}, nil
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
	parts = map[mesh.ClusterName]TracePart{}
	var mu sync.Mutex // guards both results
	var asked sync.WaitGroup
	for _, member := range s.Asked(in) {
		asked.Go(func() {
			part, err := s.traceOf(ctx, id, member)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing = append(missing, member)
				return
			}
			parts[member] = part
		})
	}
	asked.Wait()
	return parts, missing
}

// Asked are the members that may have seen something.
func (s *Service) Asked(in []mesh.ClusterName) []mesh.ClusterName {
	t := s.config.Trust()
	if t == nil {
		return nil
	}
	var out []mesh.ClusterName
	if len(t.Members) > mostAsked {
		for _, member := range in {
			if s.isOther(member) {
				out = append(out, member)
			}
		}
		return out
	}
	for i := range t.Members {
		if t.Members[i].Name != t.Self {
			out = append(out, t.Members[i].Name)
		}
	}
	return out
}

func (s *Service) traceOf(ctx context.Context, id traffic.TraceID, member mesh.ClusterName) (TracePart, error) {
	conn := s.Connection(member)
	if conn == nil {
		return TracePart{}, status.Errorf(codes.Unavailable, "cluster %q is not connected", member)
	}
	r, err := syncrpc.NewSyncClient(conn).Traces(ctx, &pb.TracesRequest{Id: id[:]}, grpc.MaxCallRecvMsgSize(maxTrace))
	if err != nil {
		return TracePart{}, err
	}
	spans, hidden, dropped := observe.ReadTrace(member, id, r)
	if dropped > 0 {
		s.config.Log.Warn("dropped invalid spans from a cluster", "cluster", member, "dropped", dropped)
	}
	return TracePart{spans, hidden}, nil
}
