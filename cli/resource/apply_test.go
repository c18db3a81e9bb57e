package resource

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
)

func TestApplyThatBreaksOffSaysToRepeatIt(t *testing.T) {
	lost := rpcerror.Error(status.Error(codes.Unavailable, "error reading from server: EOF"))
	err := brokenOff(lost, false)
	if !strings.Contains(err.Error(), "may be stored") || !strings.Contains(hint.Of(err), "again") || status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, with the hint %q", err, hint.Of(err))
	}
	for _, other := range []error{brokenOff(lost, true), brokenOff(rpcerror.Error(status.Error(codes.InvalidArgument, "bad")), false)} {
		if hint.Of(other) != "" {
			t.Errorf("%v has the hint %q, although nothing was stored", other, hint.Of(other))
		}
	}
}
