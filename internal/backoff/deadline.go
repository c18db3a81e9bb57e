package backoff

import (
	"context"
	"time"
)

// ContextErr returns ctx.Err, or context.DeadlineExceeded if the deadline has passed and the context's timer has not fired yet.
// gRPC and the dialer can fail a call in that interval. A retry loop must not mistake that failure for the reason why it waited.
func ContextErr(ctx context.Context) error {
	err := ctx.Err()
	if deadline, ok := ctx.Deadline(); err == nil && ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return err
}
