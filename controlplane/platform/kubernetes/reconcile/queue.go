// Package reconcile is the mechanism of every loop that writes to the Kubernetes API server. A controller adds the names of
// objects to a [Queue], and supplies a function that brings one object up to date. The queue retries each object separately, and
// a [Monitor] reports the queues as metrics and as a check. [Served] and [NewInformer] find and cache resources.
package reconcile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/client-go/util/workqueue"

	"isthmus.dev/isthmus/mesh"
)

const (
	// workers is the number of workers in each of a queue's two lanes.
	workers = 8
	// A worker waits for a sync for patience, and then leaves it running and takes the next key. maxRunning limits the syncs of
	// the fast lane, because each hanging request occupies a seat in the API server.
	patience, maxRunning = 250 * time.Millisecond, 100
	// The pause after a failure doubles from minBackoff to MaxBackoff.
	minBackoff, MaxBackoff = 100 * time.Millisecond, 10 * time.Second
	// defaultTimeout exceeds an admission webhook's default of 10 s, so that the error names the webhook.
	defaultTimeout = 15 * time.Second
	// reportAfter is how long a key fails before it is logged and listed. Conflicts and stale caches resolve sooner.
	reportAfter = 5 * time.Second
)

// ErrPending is returned by a sync that has not failed, but must be repeated with backoff.
var ErrPending = errors.New("the object is pending")

// Key names the object that a sync is about.
type Key = mesh.ObjectName

// Config of a Queue.
type Config struct {
	// Name is the label `controller` of the metrics.
	Name string
	// Sync brings one object up to date with the current state. Calls for different keys are concurrent, those for one key never.
	Sync func(context.Context, Key) error
	// Timeout limits one sync. The default is 15 s.
	Timeout time.Duration
	// PerSecond limits the rate of syncs. Zero means no limit.
	PerSecond rate.Limit
	// Resync, if set, returns the pause after which a key that succeeded is synced again.
	Resync func() time.Duration
	// Order holds the waiting keys. By default namespaces take turns.
	Order workqueue.Queue[Key]
	// Monitor may be nil.
	Monitor *Monitor
	Log     *slog.Logger
}

// Queue syncs keys, with a backoff for each.
//
// Keys whose writes hang do not hold up the others. A first attempt that hangs keeps its worker only for a moment. Once it has
// failed, the key moves to the slow lane, which has its own workers, until it stops hanging.
type Queue struct {
	config     Config
	fast, slow workqueue.TypedDelayingInterface[Key]
	backoff    workqueue.TypedRateLimiter[Key]
	pace, logs *rate.Limiter
	running    chan struct{} // has an element for each sync of the fast lane

	mu      sync.Mutex // guards failing
	failing map[Key]failure
}

// failure is the state of a key whose last sync failed.
type failure struct {
	err     error
	since   time.Time // when the first of the failed syncs began
	slow    bool      // the key is in the slow lane
	recheck bool      // the retry that succeeds may have read the state before a Recheck
	logged  bool
}

// New returns a queue that accepts keys. The caller must call Run, which releases it.
func New(c Config) *Queue {
	if c.Order == nil {
		c.Order = &byNamespace{}
	}
	lane := func(order workqueue.Queue[Key]) workqueue.TypedDelayingInterface[Key] {
		return workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[Key]{
			Queue: workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[Key]{Queue: order}),
		})
	}
	return &Queue{
		config: c, fast: lane(c.Order), slow: lane(&byNamespace{}),
		backoff: workqueue.NewTypedItemExponentialFailureRateLimiter[Key](minBackoff, MaxBackoff),
		pace:    rate.NewLimiter(cmp.Or(c.PerSecond, rate.Inf), 1), logs: rate.NewLimiter(1, 10),
		running: make(chan struct{}, maxRunning), failing: map[Key]failure{},
	}
}

// Add queues a key whose object has changed. It cuts a backoff short.
func (q *Queue) Add(key Key) { q.laneOf(key).Add(key) }

// AddAfter is Add after a delay, which batches changes.
func (q *Queue) AddAfter(key Key, delay time.Duration) { q.laneOf(key).AddAfter(key, delay) }

// Recheck queues a key without cutting its backoff short.
func (q *Queue) Recheck(key Key) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if f, failing := q.failing[key]; failing {
		f.recheck = true
		q.failing[key] = f
		return
	}
	q.fast.Add(key)
}

// Run syncs keys until ctx ends, and calls feed, which may be nil, to add them. No sync starts after ctx has ended, and none
// is running when Run returns.
func (q *Queue) Run(ctx context.Context, feed func()) {
	defer q.config.Monitor.add(q.config.Name, q.report)()
	var running sync.WaitGroup
	defer running.Wait()
	defer q.slow.ShutDown()
	defer q.fast.ShutDown()
	for range workers {
		running.Go(func() { q.work(ctx, q.fast, func(key Key) { q.syncBriefly(ctx, key, &running) }) })
		running.Go(func() { q.work(ctx, q.slow, func(key Key) { q.sync(ctx, key, q.slow) }) })
	}
	if feed != nil {
		feed()
	}
	<-ctx.Done()
}

// work passes the keys of a lane to start. A key changes lanes only at the end of its sync, so it never runs in both.
func (q *Queue) work(ctx context.Context, lane workqueue.TypedDelayingInterface[Key], start func(Key)) {
	for {
		key, shutDown := lane.Get()
		if shutDown {
			return
		}
		if current := q.laneOf(key); current != lane {
			lane.Done(key)
			current.Add(key)
			continue
		}
		if q.pace.Wait(ctx) != nil {
			return
		}
		start(key)
	}
}

// syncBriefly starts a sync, and returns when it has ended or has outlasted patience.
func (q *Queue) syncBriefly(ctx context.Context, key Key, running *sync.WaitGroup) {
	q.running <- struct{}{}
	done := make(chan struct{})
	running.Go(func() {
		q.sync(ctx, key, q.fast)
		<-q.running
		close(done)
	})
	select {
	case <-done:
	case <-time.After(patience):
	}
}

// sync makes one attempt for a key that was taken from lane, and schedules the next.
func (q *Queue) sync(ctx context.Context, key Key, lane workqueue.TypedDelayingInterface[Key]) {
	defer lane.Done(key)
	if ctx.Err() != nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, cmp.Or(q.config.Timeout, defaultTimeout))
	defer cancel()
	began := time.Now()
	err := q.config.Sync(limited, key)
	if ctx.Err() != nil {
		return
	}
	again := err != nil
	if errors.Is(err, ErrPending) {
		err = nil
	}
	q.config.Monitor.observe(q.config.Name, time.Since(began), err)
	q.record(key, began, err)
	if again {
		q.AddAfter(key, q.backoff.When(key))
		return
	}
	q.backoff.Forget(key)
	if q.config.Resync != nil {
		q.AddAfter(key, q.config.Resync())
	}
}

// record notes the outcome of a sync, and logs a lasting failure once.
func (q *Queue) record(key Key, began time.Time, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f, known := q.failing[key]
	if err == nil {
		delete(q.failing, key)
		if f.recheck {
			q.fast.Add(key)
		}
		return
	}
	if !known {
		f.since = began
	}
	// One slow failure on a busy API server must not put a key behind those that hang. Under a rate limit, quick retries would
	// also displace other keys.
	took, lasting := time.Since(began), time.Since(f.since) >= reportAfter
	f.err = err
	f.slow = lasting && (took >= patience || q.config.PerSecond > 0)
	if lasting && !f.logged && q.logs.Allow() {
		f.logged = true
		q.config.Log.Warn("cannot reconcile an object; retrying", "controller", q.config.Name, "object", describe(key), "err", err)
	}
	q.failing[key] = f
}

func (q *Queue) laneOf(key Key) workqueue.TypedDelayingInterface[Key] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.failing[key].slow {
		return q.slow
	}
	return q.fast
}

func (q *Queue) report() Report {
	out := Report{Depth: q.fast.Len() + q.slow.Len()}
	q.mu.Lock()
	defer q.mu.Unlock()
	for key, f := range q.failing {
		out.Failures = append(out.Failures, Failure{Key: key, Message: f.err.Error(), Since: f.since})
	}
	return out
}
