package platform

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// lastWrite bounds the writing at the end: the kubelet waits for a control plane that ends, and a successor for its lease.
const lastWrite = 5 * time.Second

// behind writes now and then, and remembers how that went.
type behind struct{ failure atomic.Pointer[error] }

// Failure is what could not be written the last time; nil: all was.
func (b *behind) Failure() error {
	if err := b.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// run writes after each pause until ctx ends, and then once more.
func (b *behind) run(ctx context.Context, pause time.Duration, log *slog.Logger, write func(context.Context) error) {
	try := func(ctx context.Context) {
		err := write(ctx)
		if err != nil && b.Failure() == nil {
			log.Warn("cannot persist all state for the next control plane leader", "err", err)
		}
		b.failure.Store(&err)
	}
	for {
		select {
		case <-time.After(pause):
			try(ctx)
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWrite)
			defer cancel()
			try(last)
			return
		}
	}
}
