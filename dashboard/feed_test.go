//go:build integration

package dashboard

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/scope"
)

// working is a connection to a control plane that works for some time on each answer, and has nothing to tell.
type working struct {
	grpc.ClientConnInterface
	takes time.Duration
	asked *atomic.Int64
}

func (w working) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	w.asked.Add(1)
	select {
	case <-time.After(w.takes):
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// TestShare: pages of a large federation take a control plane no more than their share of the time, however many are open, and whether they
// are followed or asked for. Those of a small one are as fresh as what proxies tell.
func TestShare(t *testing.T) {
	for _, test := range []struct {
		takes        time.Duration
		least, share float64 // readings in readEvery, and the part of the time that goes into all of them
	}{
		{time.Millisecond, 0.9, 0.01},
		{30 * time.Millisecond, 0, 1.3 / readShare}, // what it takes is believed step by step
		{time.Second, 0, 12 / readSeldom.Seconds()}, // each page is read that often in any case
	} {
		synctest.Test(t, func(t *testing.T) {
			const each, watched = 5, 10 * time.Minute
			w := working{takes: test.takes, asked: &atomic.Int64{}}
			f := newFeeds(func(at time.Time) clients { return clientsOf(w, at) })
			ctx, stop := context.WithTimeout(t.Context(), watched)
			defer stop()
			for i := range each {
				go func() {
					for range f.follow(ctx, []ask{{scope: scope.All(), page: "metrics", query: fmt.Sprint("followed=", i)}}, nil) {
					}
				}()
				go func() {
					for ctx.Err() == nil {
						if _, err := f.present(ctx, ask{scope: scope.All(), page: "metrics", query: fmt.Sprint("asked=", i)}); err != nil && ctx.Err() == nil {
							t.Error(err)
						}
						time.Sleep(readEvery)
					}
				}()
			}
			<-ctx.Done()
			time.Sleep(time.Minute)
			times := float64(w.asked.Load())
			if got := times * float64(readEvery) / float64(2*each*watched); got < test.least {
				t.Errorf("pages that take %v are read %.2f times in %v", test.takes, got, readEvery)
			}
			if got := times * test.takes.Seconds() / watched.Seconds(); got > test.share {
				t.Errorf("pages that take %v are read during %.3f of the time, want %.3f at most", test.takes, got, test.share)
			}
		})
	}
}

func TestPageThatTimesOutIsReadSeldom(t *testing.T) {
	for _, followed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const watched = time.Hour
			w, page := working{takes: 2 * readLate, asked: &atomic.Int64{}}, ask{scope: scope.All(), page: "metrics"}
			f := newFeeds(func(at time.Time) clients { return clientsOf(w, at) })
			ctx, stop := context.WithTimeout(t.Context(), watched)
			defer stop()
			for ctx.Err() == nil {
				if followed {
					for range f.follow(ctx, []ask{page}, nil) {
					}
				} else if _, err := f.present(ctx, page); err == nil {
					t.Fatal("the page was read")
				}
				time.Sleep(readEvery)
			}
			if got, most := w.asked.Load(), int64(watched/readSeldom)*5/4; got > most {
				t.Errorf("followed: %t: the page is read %d times in %v, want at most %d", followed, got, watched, most)
			}
		})
	}
}

// TestManyAsked: who asks for ever other pages has none of them kept.
func TestManyAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFeeds(func(at time.Time) clients { return clientsOf(working{asked: &atomic.Int64{}}, at) })
		ask := func(i int) ask { return ask{scope: scope.All(), page: "metrics", query: fmt.Sprint("asked=", i)} }
		for i := range 10 * mostAsked {
			if _, err := f.present(t.Context(), ask(i)); err != nil {
				t.Fatal(err)
			}
		}
		if len(f.asked) != mostAsked {
			t.Errorf("%d pages are remembered, want %d", len(f.asked), mostAsked)
		}
		time.Sleep(readSeldom + 1)
		if _, err := f.present(t.Context(), ask(-1)); err != nil || len(f.asked) != 1 {
			t.Errorf("%d pages are remembered that nobody asks for, %v", len(f.asked)-1, err)
		}
	})
}
