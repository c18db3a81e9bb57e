package streams

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
)

// sendCatalogue brings the subscriber up to the current catalogue, by a delta if its version is known. A subscriber
// with a newer version keeps that one, and sends it as evidence.
func (s *stream) sendCatalogue(present *catalog.Holding) error {
	if present == nil || present.Version().Compare(s.sent) <= 0 {
		return nil
	}
	if s.held == nil {
		return s.sendWhole(present)
	}
	next := s.publisher.find(present.Version())
	if next == nil {
		return nil // newer catalogues have replaced it, and have woken the stream
	}
	delta, err := next.Delta(s.held, s.peer)
	if err != nil {
		return err
	}
	s.held, s.sent = next, present.Version()
	return s.grpc.Send(&cataloguepb.SubscribeResponse{Kind: &cataloguepb.SubscribeResponse_Delta{Delta: delta}})
}

// sendWhole sends every service that the subscriber may call.
func (s *stream) sendWhole(present *catalog.Holding) error {
	if !s.whole.Allow() {
		return status.Error(codes.ResourceExhausted, "too many requests for the full catalogue")
	}
	if s.held = s.publisher.find(present.Version()); s.held == nil {
		return nil // as in sendCatalogue, which then sends the newest one whole
	}
	snapshot, err := s.held.Snapshot(s.peer)
	if err != nil {
		return err
	}
	s.sent = present.Version()
	return s.grpc.Send(&cataloguepb.SubscribeResponse{Kind: &cataloguepb.SubscribeResponse_Snapshot{Snapshot: snapshot}})
}
