package health

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestSharedStreamBackoffResetsAfterStreamThatLasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lifetimes := []time.Duration{0, 0, 0, 0, 0, 0, time.Minute}
		var pauses []time.Duration
		ended := time.Now()
		again(t.Context(), func() error {
			if pauses = append(pauses, time.Since(ended)); len(pauses) > len(lifetimes) {
				return status.Error(codes.Unimplemented, "")
			}
			time.Sleep(lifetimes[len(pauses)-1])
			ended = time.Now()
			return status.Error(codes.Unavailable, "the leader changed")
		})
		if pauses[6] < 20*time.Second || pauses[7] > time.Second {
			t.Errorf("pauses %v: want them to grow, and the last to be at most 1s", pauses)
		}
	})
}
