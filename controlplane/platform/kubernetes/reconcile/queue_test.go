package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/mesh/health"
)

// lab runs a queue in a synctest bubble, and counts the syncs of each key.
type lab struct {
	*Queue
	monitor *Monitor
	stop    func()

	mu            sync.Mutex // guards the rest
	syncs         map[Key]int
	active        map[Key]bool
	mostAtOneTime int
}

func start(t *testing.T, c Config) *lab {
	l := &lab{monitor: NewMonitor(), syncs: map[Key]int{}, active: map[Key]bool{}}
	inner := c.Sync
	c.Name, c.Monitor, c.Log = "test", l.monitor, slog.New(slog.DiscardHandler)
	c.Sync = func(ctx context.Context, key Key) error {
		l.mu.Lock()
		if l.active[key] {
			t.Errorf("%v is synced twice at once", key)
		}
		l.active[key] = true
		l.syncs[key]++
		l.mostAtOneTime = max(l.mostAtOneTime, len(l.active))
		l.mu.Unlock()
		defer func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			delete(l.active, key)
		}()
		return inner(ctx, key)
	}
	l.Queue = New(c)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.Run(ctx, nil) })
	l.stop = func() { cancel(); running.Wait() }
	t.Cleanup(l.stop)
	return l
}

// after lets d pass, and returns the number of syncs of a key since the last call.
func (l *lab) after(d time.Duration, key Key) int {
	time.Sleep(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.syncs[key]
	delete(l.syncs, key)
	return n
}

func (l *lab) metric(t *testing.T, name string) float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(l.monitor)
	families, err := registry.Gather()
	for _, f := range families {
		if m := f.Metric[0]; f.GetName() == "isthmus_reconcile_"+name {
			return m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	t.Fatalf("no metric %s: %v", name, err)
	return 0
}

func gateway(namespace string, name any) Key {
	return Key{Kind: "Gateway.gateway.networking.k8s.io", Namespace: namespace, Name: fmt.Sprint(name)}
}

func hangUnlessHealthy(ctx context.Context, key Key) error {
	if key.Name == "healthy" {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestHangingKeysStarveNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, Config{Sync: hangUnlessHealthy})
		for i := range 5 * maxRunning {
			l.Add(gateway("broken", i))
		}
		other, neighbour := gateway("shop", "healthy"), gateway("broken", "healthy")
		l.Add(other)
		if l.after(patience, other) != 1 {
			t.Error("a key waits behind the first attempts of another namespace")
		}
		time.Sleep(6 * defaultTimeout)
		for range 100 {
			l.Add(gateway("broken", 0))
			l.Add(neighbour)
			if l.after(0, neighbour) != 1 {
				t.Fatal("a key waits behind those that are known to hang")
			}
			time.Sleep(time.Second)
		}
		if failing, depth := l.metric(t, "failing_objects"), l.metric(t, "queue_depth"); failing != 5*maxRunning || depth < 4*maxRunning {
			t.Errorf("%v objects fail and %v wait", failing, depth)
		}
		l.stop()
		if l.mostAtOneTime > maxRunning+workers {
			t.Errorf("%d syncs ran at once", l.mostAtOneTime)
		}
	})
}

func TestFailingKeyBacksOffAndIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fixed atomic.Bool
		l := start(t, Config{Sync: func(_ context.Context, key Key) error {
			switch {
			case key.Name == "pending":
				return ErrPending
			case fixed.Load():
				return nil
			}
			return errors.New("quota exceeded")
		}})
		web, pending := gateway("shop", "web"), gateway("shop", "pending")
		l.Add(web)
		l.Add(pending)
		if n, check := l.after(time.Second, web), l.monitor.Check(); n != 4 || check.Status != health.OK {
			t.Errorf("after 1 s: %d attempts, want 4 and no warning yet: %+v", n, check)
		}
		if n, repeated := l.after(time.Minute, web), l.after(0, pending); n != 8 || repeated != 12 {
			t.Errorf("%d more attempts, want 8; %d for the pending key, want 12", n, repeated)
		}
		const want = "for Gateway shop/web; Gateway shop/web: quota exceeded"
		if c := l.monitor.Check(); c.Status != health.Warn || !strings.HasSuffix(c.Message, want) {
			t.Errorf("the check is %+v", c)
		}
		if failures, attempts := l.metric(t, "failures_total"), l.metric(t, "duration_seconds"); failures != 12 || attempts != 24 {
			t.Errorf("%v failures in %v attempts, want 12 in 24", failures, attempts)
		}
		l.Recheck(web)
		if l.after(0, web) != 0 {
			t.Error("Recheck cut the backoff short")
		}
		fixed.Store(true)
		l.Add(web)
		if n, check := l.after(0, web), l.monitor.Check(); n != 2 || check.Status != health.OK {
			t.Errorf("after the fix: %d syncs, want one for Add and one for Recheck; %+v", n, check)
		}
	})
}

func TestRetriesLeaveHalfOfTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, Config{PerSecond: 20, Sync: func(context.Context, Key) error { return errors.New("denied") }})
		for i := range 500 {
			l.Add(gateway("shop", i))
		}
		time.Sleep(5 * time.Minute)
		l.Add(gateway("shop", "new"))
		if l.after(time.Second, gateway("shop", "new")) == 0 {
			t.Error("a new key waits behind the retries")
		}
	})
}

func TestResyncRepeatsAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, key := start(t, Config{Sync: hangUnlessHealthy, Resync: func() time.Duration { return time.Minute }}), gateway("shop", "healthy")
		l.Add(key)
		if n := l.after(150*time.Second, key); n != 3 {
			t.Errorf("%d syncs, want 3", n)
		}
	})
}

func TestNothingRunsAfterLeadershipEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, Config{Sync: hangUnlessHealthy})
		for i := range 3 * maxRunning {
			l.Add(gateway("shop", i))
		}
		l.after(defaultTimeout+MaxBackoff, Key{}) // some keys run, some wait in each lane
		clear(l.syncs)
		began := time.Now()
		l.stop()
		if len(l.active) > 0 || time.Since(began) > 0 {
			t.Errorf("Run returned after %v, with %d syncs running", time.Since(began), len(l.active))
		}
		l.Add(gateway("shop", "healthy"))
		l.after(time.Hour, Key{})
		if len(l.syncs) > 0 {
			t.Errorf("syncs began after the end: %v", l.syncs)
		}
	})
}
