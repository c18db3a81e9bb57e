package kubernetes

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/client-go/util/workqueue"

	"isthmus.dev/isthmus/controlplane/status"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

const (
	// analyzeEvery is how often the objects are analyzed while they change.
	analyzeEvery = 5 * time.Second
	// writesPerSecond limits the status updates.
	writesPerSecond = 20
)

// statuses is the part of the API server that holds the objects' status.
type statuses interface {
	Marked(ctx context.Context, typeOf func(kind string) string) ([]mesh.ObjectName, error)
	Mark(ctx context.Context, name mesh.ObjectName, is mesh.Condition) error
}

type findings = map[mesh.ObjectName][]mesh.Finding

// statusWriter reports each object's warnings and errors in its status. It leaves alone an object that never had any.
type statusWriter struct {
	api      statuses
	snapshot func() *world.Snapshot
	analyze  func(*world.Snapshot) findings
	log      *slog.Logger
	found    atomic.Pointer[findings] // the last analysis
}

func newStatusWriter(api statuses, snapshot func() *world.Snapshot, analyze func(*world.Snapshot) findings, log *slog.Logger) *statusWriter {
	return &statusWriter{api: api, snapshot: snapshot, analyze: analyze, log: log}
}

// Run keeps the statuses current until ctx ends.
func (w *statusWriter) Run(ctx context.Context) error {
	// The objects that a previous leader marked may have been fixed since.
	due, err := w.api.Marked(ctx, status.TypeOf)
	for ; err != nil && ctx.Err() == nil; due, err = w.api.Marked(ctx, status.TypeOf) {
		w.log.Warn("cannot determine which objects need a status update", "err", err)
		backoff.Sleep(ctx, analyzeEvery)
	}
	queue := workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[mesh.ObjectName]{
		Queue: workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[mesh.ObjectName]{Queue: &rejectedFirst{found: &w.found}}),
	})
	var writing sync.WaitGroup
	writing.Go(func() { w.write(ctx, queue) })
	defer writing.Wait()
	defer queue.ShutDown()
	var analyzed *world.Snapshot
	for last := (findings{}); backoff.Sleep(ctx, analyzeEvery); {
		s := w.snapshot()
		if !s.Ready || s == analyzed {
			continue
		}
		now := findings{}
		for name, all := range w.analyze(s) {
			if all = slices.DeleteFunc(slices.Clone(all), func(f mesh.Finding) bool { return f.Level == mesh.LevelInfo }); len(all) > 0 && status.TypeOf(name.Kind) != "" {
				now[name] = all
			}
		}
		w.found.Store(&now)
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(last)), maps.Keys(now)) {
			if !reflect.DeepEqual(now[name], last[name]) {
				due = append(due, name)
			}
		}
		for _, name := range due {
			queue.Add(name)
		}
		analyzed, last, due = s, now, nil
	}
	return nil
}

// write updates the status of each queued object, and retries those that fail.
func (w *statusWriter) write(ctx context.Context, queue workqueue.TypedDelayingInterface[mesh.ObjectName]) {
	logged := ""
	for limit := rate.NewLimiter(writesPerSecond, 1); ; {
		name, shutDown := queue.Get()
		if shutDown || limit.Wait(ctx) != nil {
			return
		}
		limited, cancel := context.WithTimeout(ctx, analyzeEvery)
		if err := w.api.Mark(limited, name, status.Of(name.Kind, (*w.found.Load())[name])); err != nil && ctx.Err() == nil {
			queue.AddAfter(name, analyzeEvery)
			if err.Error() != logged {
				logged = err.Error()
				w.log.Warn("cannot update the status of an object", "object", name.String(), "err", err)
			}
		}
		cancel()
		queue.Done(name)
	}
}

// rejectedFirst is a workqueue.Queue in the order of status.Order, so that a backlog of warnings does not delay a rejection.
type rejectedFirst struct {
	found  *atomic.Pointer[findings]
	added  map[mesh.ObjectName]int // when each was added, as a count
	count  int
	sorted []mesh.ObjectName // nil after a change of added
}

func (q *rejectedFirst) Len() int                   { return len(q.added) }
func (q *rejectedFirst) Touch(name mesh.ObjectName) { q.Push(name) }

func (q *rejectedFirst) Push(name mesh.ObjectName) {
	if q.added == nil {
		q.added = map[mesh.ObjectName]int{}
	}
	q.count++
	q.added[name], q.sorted = q.count, nil
}

func (q *rejectedFirst) Pop() (name mesh.ObjectName) {
	if q.sorted == nil {
		q.sorted = status.Order(q.added, *q.found.Load())
	}
	name, q.sorted = q.sorted[0], q.sorted[1:]
	delete(q.added, name)
	return name
}
