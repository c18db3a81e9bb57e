package kubernetes

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

const (
	// analyzeEvery is how often the findings are requested.
	analyzeEvery = 5 * time.Second
	// publishedWithin covers the debounce between an object's arrival and the snapshot that has it.
	publishedWithin = 500 * time.Millisecond
	// writesPerSecond limits the status updates.
	writesPerSecond = 20
)

// statuses is the part of the API server that holds the objects' status.
type statuses interface {
	Mark(ctx context.Context, name mesh.ObjectName, is mesh.Condition) error
}

type findings = map[mesh.ObjectName][]mesh.Finding

// analysis has the warnings and errors of the generations that arrived before covers.
type analysis struct {
	found  findings
	covers time.Time
}

// statusWriter reports each object's warnings and errors in its status. It leaves alone an object that never had any.
type statusWriter struct {
	api      statuses
	objects  *observed
	snapshot func() *world.Snapshot
	analyze  func(*world.Snapshot) findings
	monitor  *reconcile.Monitor
	log      *slog.Logger
	last     atomic.Pointer[analysis]
}

// run keeps the statuses current until ctx ends.
func (w *statusWriter) run(ctx context.Context) error {
	queue := reconcile.New(reconcile.Config{
		Name: "status", Sync: w.sync, PerSecond: writesPerSecond, Order: &rejectedFirst{last: &w.last}, Monitor: w.monitor, Log: w.log,
	})
	queue.Run(ctx, func() {
		for backoff.Sleep(ctx, analyzeEvery) {
			covers, s := time.Now().Add(-publishedWithin), w.snapshot()
			if !s.Ready {
				continue
			}
			found := reportable(w.analyze(s))
			w.last.Store(&analysis{found, covers})
			for _, name := range slices.AppendSeq(w.objects.marked(), maps.Keys(found)) {
				if _, due := w.wanted(name, w.objects.object(name)); due {
					queue.Recheck(name)
				}
			}
		}
	})
	return nil
}

// reportable returns the warnings and errors.
func reportable(all findings) findings {
	out := findings{}
	for name, found := range all {
		found = slices.DeleteFunc(slices.Clone(found), func(f mesh.Finding) bool { return f.Level == mesh.LevelInfo })
		if len(found) > 0 {
			out[name] = found
		}
	}
	return out
}

// wanted returns an object's condition, and whether it has to be written. A generation waits for an analysis that covers it.
func (w *statusWriter) wanted(name mesh.ObjectName, object stored) (want mesh.Condition, due bool) {
	last := w.last.Load()
	if object.since.IsZero() || object.since.After(last.covers) || object.condition.Type == "" && len(last.found[name]) == 0 {
		return want, false
	}
	want = reconcile.ConditionOf(name.Kind, last.found[name])
	if object.sent.Type != "" {
		return want, want != object.sent
	}
	return want, want != object.condition || !object.current
}

func (w *statusWriter) sync(ctx context.Context, name mesh.ObjectName) error {
	object := w.objects.object(name)
	want, due := w.wanted(name, object)
	if !due {
		return nil
	}
	if err := w.api.Mark(ctx, name, want); err != nil {
		return err
	}
	w.objects.noteSent(name, object.version, want)
	return nil
}

// rejectedFirst is a workqueue.Queue in the order of reconcile.StatusOrder, so that a backlog of warnings does not delay a rejection.
type rejectedFirst struct {
	last   *atomic.Pointer[analysis]
	added  map[mesh.ObjectName]int // when each was added, as a count
	count  int
	sorted []mesh.ObjectName // nil after a change of added or of the findings
}

func (q *rejectedFirst) Len() int              { return len(q.added) }
func (q *rejectedFirst) Touch(mesh.ObjectName) { q.sorted = nil }

func (q *rejectedFirst) Push(name mesh.ObjectName) {
	if q.added == nil {
		q.added = map[mesh.ObjectName]int{}
	}
	q.count++
	q.added[name], q.sorted = q.count, nil
}

func (q *rejectedFirst) Pop() (name mesh.ObjectName) {
	if q.sorted == nil {
		q.sorted = reconcile.StatusOrder(q.added, q.last.Load().found)
	}
	name, q.sorted = q.sorted[0], q.sorted[1:]
	delete(q.added, name)
	return name
}
