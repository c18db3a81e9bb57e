// Package backoff spaces out retries with exponential backoff and jitter.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff yields delays that double from Min to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration
	delay    time.Duration
}

// Next returns the delay before the next attempt, shortened at random by up to a quarter so that clients do not retry in step.
func (b *Backoff) Next() time.Duration {
	b.delay = min(max(b.delay*2, b.Min), b.Max)
	return b.delay - rand.N(b.delay/4+1)
}

// Reset starts again from Min.
func (b *Backoff) Reset() { b.delay = 0 }

// Wait sleeps for the next delay. It returns false if ctx ends first.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
