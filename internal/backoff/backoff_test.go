package backoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysDoubleUpToMaxAndReset(t *testing.T) {
	b := Backoff{Min: time.Second, Max: 5 * time.Second}
	for range 100 {
		for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second} {
			if got := b.Next(); got > want || got < want*3/4 {
				t.Fatalf("got %s, want between %s and %s", got, want*3/4, want)
			}
		}
		b.Reset()
	}
}

func TestWaitEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 70*time.Second)
		defer cancel()
		b := Backoff{Min: time.Minute, Max: time.Minute}
		if first, second := b.Wait(ctx), b.Wait(ctx); !first || second {
			t.Errorf("got %t and %t, want true before the deadline and false after it", first, second)
		}
	})
}
