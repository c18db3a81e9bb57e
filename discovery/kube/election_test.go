package kube

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/klog/v2"
)

// longestPause is leaseRetry with client-go's jitter.
const longestPause = leaseRetry * 22 / 10

// leaseServer stores one Lease.
type leaseServer struct {
	mu       sync.Mutex
	lease    *coordinationv1.Lease
	version  int
	releases int
}

func (s *leaseServer) serve(r *http.Request) (int, any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodGet {
		if s.lease == nil {
			return http.StatusNotFound, nil, nil
		}
		return http.StatusOK, s.lease, nil
	}
	next := &coordinationv1.Lease{}
	if err := json.NewDecoder(r.Body).Decode(next); err != nil {
		return 0, nil, err
	}
	if s.lease != nil && next.ResourceVersion != s.lease.ResourceVersion {
		return http.StatusConflict, nil, nil
	}
	if *next.Spec.HolderIdentity == "" {
		s.releases++
	}
	s.version++
	next.ResourceVersion, s.lease = strconv.Itoa(s.version), next
	return http.StatusOK, next, nil
}

// replica takes part in the election over a connection that a test can break.
type replica struct {
	leads atomic.Bool
	ended atomic.Pointer[error]
	stop  context.CancelFunc
	// Until downUntil, requests fail or, with hangs, wait.
	downUntil atomic.Pointer[time.Time]
	hangs     atomic.Bool
}

func (r *replica) cut(d time.Duration) { r.downUntil.Store(new(time.Now().Add(d))) }

func (s *leaseServer) replica(t *testing.T, name string) *replica {
	r := &replica{}
	r.cut(0)
	client := inMemory(func(request *http.Request) (int, any, error) {
		if left := time.Until(*r.downUntil.Load()); left > 0 {
			if !r.hangs.Load() {
				return 0, nil, errors.New("connection refused")
			}
			select {
			case <-time.After(left):
			case <-request.Context().Done():
				return 0, nil, request.Context().Err()
			}
		}
		return s.serve(request)
	}).client(t)
	ctx, stop := context.WithCancel(klog.NewContext(t.Context(), klog.Logger{}))
	r.stop = stop
	var running sync.WaitGroup
	running.Go(func() {
		err := client.Lead(ctx, name, slog.New(slog.DiscardHandler), func(ctx context.Context) error {
			r.leads.Store(true)
			defer r.leads.Store(false)
			<-ctx.Done()
			return nil
		})
		r.ended.Store(&err)
	})
	t.Cleanup(running.Wait)
	time.Sleep(2 * time.Second)
	return r
}

func TestAPIServerGapChangesNoLeader(t *testing.T) {
	for name, c := range map[string]struct {
		hangs           bool
		holder, standby time.Duration
	}{
		"connections are refused":     {false, 6 * time.Second, 6 * time.Second},
		"requests hang":               {true, 6 * time.Second, 6 * time.Second},
		"the holder reconnects later": {false, 14 * time.Second, 6 * time.Second},
		"the gap lasts a minute":      {false, time.Minute, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &leaseServer{}
				holder, standby := server.replica(t, "a"), server.replica(t, "b")
				holder.hangs.Store(c.hangs)
				standby.hangs.Store(c.hangs)
				for gap := range 10 {
					holder.cut(c.holder)
					standby.cut(c.standby)
					time.Sleep(c.holder + 3*longestPause + time.Duration(gap)*170*time.Millisecond)
					if !holder.leads.Load() || standby.leads.Load() {
						t.Fatalf("gap %d changed the leader", gap)
					}
				}
				server.mu.Lock()
				defer server.mu.Unlock()
				if server.releases > 0 {
					t.Errorf("the leader released the lease %d times while it led", server.releases)
				}
			})
		})
	}
}

func TestStandbyTakesOver(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(holder, standby *replica)
		// within is in fake time.
		within time.Duration
	}{
		"after a shutdown": {func(holder, _ *replica) { holder.stop() }, longestPause},
		"after a crash":    {func(holder, _ *replica) { holder.cut(time.Hour) }, leaseLife + 2*longestPause},
		"after a crash that follows a gap": {func(holder, standby *replica) {
			holder.cut(6 * time.Second)
			standby.cut(6 * time.Second)
			time.Sleep(12 * time.Second)
			holder.cut(time.Hour)
		}, leaseLife + 2*longestPause},
		"after a crash during a gap": {func(holder, standby *replica) { holder.cut(time.Hour); standby.cut(6 * time.Second) }, 6*time.Second + leaseLife + 2*longestPause},
		"after a crash while the API server keeps failing": {func(holder, standby *replica) {
			holder.cut(time.Hour)
			for range 10 {
				standby.cut(longestPause)
				time.Sleep(2 * longestPause)
			}
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &leaseServer{}
				holder, standby := server.replica(t, "a"), server.replica(t, "b")
				c.fault(holder, standby)
				time.Sleep(c.within)
				if !standby.leads.Load() {
					t.Error("the standby does not lead")
				}
			})
		})
	}
}

func TestReplacedLeaderExits(t *testing.T) {
	for name, released := range map[string]bool{"its successor leads": false, "its successor has released the lease": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &leaseServer{}
				old, successor := server.replica(t, "a"), server.replica(t, "b")
				old.cut(time.Minute)
				if time.Sleep(SuccessionWithin); !old.leads.Load() || !successor.leads.Load() {
					t.Fatal("want the leader to continue while it is cut off, and the follower to take over")
				}
				if released {
					successor.stop()
				}
				time.Sleep(time.Minute)
				if err := old.ended.Load(); err == nil || !errors.Is(*err, ErrSucceeded) || old.leads.Load() {
					t.Errorf("the replaced leader ended with %v, want ErrSucceeded", err)
				}
				server.mu.Lock()
				defer server.mu.Unlock()
				if holder := *server.lease.Spec.HolderIdentity; holder == "a" || (holder == "") != released {
					t.Errorf("the lease's holder is %q", holder)
				}
			})
		})
	}
}
