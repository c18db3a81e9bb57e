package admin

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/internal/hint"
)

// usualRate is how many calls a second are shown where nobody says otherwise.
const usualRate = 100

// Tap shows calls for as long as somebody reads.
func (s *meshServer) Tap(r *adminpb.TapRequest, stream grpc.ServerStreamingServer[adminpb.TapResponse]) error {
	if s.config.Telemetry.Tap == nil {
		err := hint.Code(status.Error(codes.FailedPrecondition, "tap is disabled on this control plane"), "tap_off")
		return hint.Wrap(err, "start the control plane with --allow-tap, or use isthmus stat for request rates")
	}
	filter, most := r.GetFilter(), r.GetMost()
	if filter == nil {
		filter = &tappb.Filter{}
	}
	if most == 0 {
		most = usualRate
	}
	return s.config.Telemetry.Tap(stream.Context(), filter, most, stream.Send)
}
