package exchange

import (
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxTaps is how many viewers another cluster may have here at a time.
	maxTaps = 4
	// maxTapRate bounds the calls that one of them is shown, a second: some 20 kB.
	maxTapRate = 100
)

// taps are how many viewers each cluster has here. The zero value has none.
type taps struct {
	mu   sync.Mutex // guards open
	open map[mesh.ClusterName]int
}

// enter counts one more viewer, unless there are too many; its end is to be told by calling leave.
func (t *taps) enter(viewer mesh.ClusterName) (leave func(), ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[mesh.ClusterName]int{}
	}
	if t.open[viewer] >= maxTaps {
		return nil, false
	}
	t.open[viewer]++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.open[viewer]--; t.open[viewer] == 0 {
			delete(t.open, viewer)
		}
	}, true
}

// Tap implements peerrpc.SyncServer: it shows another member the calls that it may see, for as long as it reads.
func (s *Service) Tap(wish *tappb.Wish, stream grpc.ServerStreamingServer[tappb.Told]) error {
	viewer, _ := tunnel.PeerCluster(stream.Context())
	show := s.config.Calls.Tap
	if show == nil {
		return hint.Code(status.Error(codes.FailedPrecondition, "tap is disabled in that cluster"), "tap_off")
	}
	leave, ok := s.taps.enter(viewer)
	if !ok {
		return status.Errorf(codes.ResourceExhausted, "the limit of %d concurrent tap sessions from cluster %s is reached", maxTaps, viewer)
	}
	defer leave()
	filter := wish.GetFilter()
	if filter == nil {
		filter = &tappb.Filter{}
	}
	// What is hidden would use up what may be shown, and its number would be seen.
	filter.OfCluster, filter.Namespaces = string(viewer), nil
	if exporter := s.observed(); exporter != nil {
		filter.Namespaces = exporter.Traced(viewer)
	}
	if slices.Contains(filter.Namespaces, "*") {
		filter.OfCluster = ""
	}
	return show(stream.Context(), filter, min(wish.GetMost(), maxTapRate), func(told *tappb.Told) error {
		exporter := s.observed() // grants may have been taken back
		if exporter == nil {
			return status.Error(codes.Unavailable, "that cluster has not joined a federation")
		}
		return stream.Send(visible(exporter, viewer, told))
	})
}

// visible is what of calls a viewer may see.
func visible(e *observe.Exporter, viewer mesh.ClusterName, told *tappb.Told) *tappb.Told {
	out := &tappb.Told{Matched: told.GetMatched(), Share: told.GetShare()}
	for _, c := range told.GetCalls() {
		here := c.GetSource()
		if c.GetServer() {
			here = c.GetDestination()
		}
		switch e.SeesCall(viewer, mesh.ClusterName(c.GetSource().GetCluster()), mesh.ClusterName(c.GetDestination().GetCluster()), here.GetNamespace()) {
		case observe.Whole:
			out.Calls = append(out.Calls, c)
		case observe.Outline:
			out.Calls = append(out.Calls, &tappb.Call{
				StartUnixUs: c.GetStartUnixUs(), Microseconds: c.GetMicroseconds(), Server: c.GetServer(), Source: c.GetSource(), Destination: c.GetDestination(),
				Service: c.GetService(), Protocol: c.GetProtocol(), Code: c.GetCode(), Grpc: c.GetGrpc(), Flags: c.GetFlags(),
			})
		}
	}
	return out
}
