//go:build integration

package streams

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDocumentsFromPeerAreRateLimited(t *testing.T) {
	for _, tt := range []struct {
		reason        string
		count, size   int
		least, atMost int // taken within five seconds of simulated time
	}{
		{"a full catch-up does not wait", 1250, 10, 1250, 1250},
		{"many documents", 6000, 10, 1250, 3100},
		{"large documents", 120, 1 << 20, 40, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFederation(t)
			a, b := f.node(east), f.node(west)
			b.start()
			payload := strings.Repeat("x", tt.size)
			for range tt.count {
				b.issue(payload)
			}
			b.publish(service("reviews", 2))
			a.start()
			taken := func() int { a.mu.Lock(); defer a.mu.Unlock(); return len(a.documents) }
			settle(5 * time.Second)
			if got := taken(); got < tt.least || got > tt.atMost {
				t.Errorf("%s: %d taken, want %d to %d", tt.reason, got, tt.least, tt.atMost)
			}
			settle(time.Minute)
			if got := taken(); got != tt.count {
				t.Errorf("%s: %d taken in the end, want %d", tt.reason, got, tt.count)
			}
			a.want(tt.reason, west, true, "reviews=2")
		})
	}
}
