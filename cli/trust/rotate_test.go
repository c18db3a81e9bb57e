package trust

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// lateTimer is a context whose deadline has passed, and whose timer has not fired.
type lateTimer struct{ context.Context }

func (lateTimer) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

// expiringTrust reports a blocked rotation once, and then fails as gRPC does at the deadline.
type expiringTrust struct {
	adminrpc.TrustClient
	responded bool
}

func (e *expiringTrust) TrustStatus(context.Context, *adminpb.TrustStatusRequest,
	...grpc.CallOption) (*adminpb.TrustStatusResponse, error) {
	if e.responded {
		return nil, status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	}
	e.responded = true
	return &adminpb.TrustStatusResponse{
		Phase:    "distribute",
		Rotation: &adminpb.TrustRotation{Id: "r1"},
		Gate:     &adminpb.TrustGate{WaitingFor: []*adminpb.TrustWaiting{{Cluster: "west", Reason: "behind"}}},
	}, nil
}

func TestRotateNamesTheBlockerWhenACallTimesOut(t *testing.T) {
	w := rotating{g: &command.Globals{Printer: terminal.Printer{Out: io.Discard, Err: io.Discard}}}
	err := w.watch(lateTimer{t.Context()}, command.Client{Trust: &expiringTrust{}}, "r1", time.Minute)
	if err == nil || !strings.Contains(err.Error(), "still in phase distribute, waiting for west") {
		t.Errorf("error %v does not name cluster west", err)
	}
}
