package admin

import (
	"cmp"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/internal/hint"
)

// Events tells what has happened, and with watch what happens.
func (s *meshServer) Events(r *adminpb.EventsRequest, stream grpc.ServerStreamingServer[adminpb.Event]) error {
	ring := s.config.Telemetry.Events
	switch {
	case ring == nil:
		return status.Error(codes.Unimplemented, "this control plane does not record events")
	case r.GetSinceMs() < 0:
		return hint.Code(status.Errorf(codes.InvalidArgument, "invalid time range for events: %d ms", r.GetSinceMs()), "usage")
	case r.GetType() != "" && r.GetType() != string(event.Normal) && r.GetType() != string(event.Warning):
		return hint.Wrap(hint.Code(status.Errorf(codes.InvalidArgument, "unknown event type %q", r.GetType()), "usage"), "use Normal or Warning")
	}
	from, until := int64(math.MinInt64), cmp.Or(r.GetAtUnixMs(), math.MaxInt64)
	if r.GetSinceMs() > 0 {
		from = min(until, time.Now().UnixMilli()) - r.GetSinceMs()
	}
	last := uint64(0)
	for range ring.Watch(stream.Context()) {
		fresh := ring.After(last)
		// Other clusters' changes are recorded a few seconds after their time.
		slices.SortStableFunc(fresh, func(a, b event.Event) int { return a.Last.Compare(b.Last) })
		for _, e := range fresh {
			last = max(last, e.ID)
			if at := e.Last.UnixMilli(); at < from || at > until || !asked(r, &e) {
				continue
			}
			if err := stream.Send(newEvent(&e)); err != nil {
				return err
			}
		}
		if !r.GetWatch() {
			return nil
		}
	}
	return stream.Context().Err()
}

// asked tells whether an event is one of those that are asked for.
func asked(r *adminpb.EventsRequest, e *event.Event) bool {
	return (r.GetType() == "" || r.GetType() == string(e.Type)) && (r.GetNamespace() == "" || r.GetNamespace() == e.Object.Namespace) &&
		(r.GetName() == "" || r.GetName() == e.Object.Name)
}

func newEvent(e *event.Event) *adminpb.Event {
	return &adminpb.Event{
		Id: e.ID, Type: string(e.Type), Reason: string(e.Reason), Object: e.About(), Message: e.Message, Cluster: string(e.Cluster),
		Count: e.Count, FirstUnixMs: e.First.UnixMilli(), LastUnixMs: e.Last.UnixMilli(), GatewayUp: e.GatewayUp,
	}
}
