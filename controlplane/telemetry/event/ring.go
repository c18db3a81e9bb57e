package event

import (
	"context"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

// Bounds of a ring: what the newest thousand events take, with some room for long messages.
const (
	maxEvents = 2000
	maxBytes  = 1 << 20
	overhead  = 300 // bytes of an event beside its texts
)

// Ring keeps events, the newest last. Make one with [NewRing]; it is for many goroutines.
type Ring struct {
	changed bell.Bell

	mu     sync.Mutex     // guards what follows
	last   uint64         // ID
	events []*Event       // by ID
	by     map[key]*Event // the latest occurrences
	// of says how much each source has in the ring.
	of    map[source]size
	whole size
}

// key is what makes an event the same as one before.
type key struct {
	cluster mesh.ClusterName
	object  mesh.ObjectName
	reason  Reason
}

// source is who can cause events: another cluster as a whole, and of this one the objects of a kind.
type source struct {
	cluster mesh.ClusterName
	kind    string
}

type size struct{ events, bytes int }

func (s size) add(e *Event, sign int) size {
	return size{s.events + sign, s.bytes + sign*(overhead+len(e.Message)+len(e.Object.Name)+len(e.Object.Namespace))}
}

func (e *Event) key() key { return key{e.Cluster, e.Object, e.Reason} }

func (e *Event) source() source {
	if e.Other {
		return source{cluster: e.Cluster}
	}
	return source{kind: e.Object.Kind}
}

// NewRing makes an empty one. IDs begin with the milliseconds of now: events are rarer than that, so that a later ring of the
// same cluster has higher ones.
func NewRing(now time.Time) *Ring {
	return &Ring{last: uint64(now.UnixMilli()), by: map[key]*Event{}, of: map[source]size{}}
}

// Add takes what has happened now. A repetition gets the next count.
func (r *Ring) Add(now time.Time, happened ...Event) {
	if len(happened) == 0 {
		return
	}
	r.mu.Lock()
	defer r.changed.Ring()
	defer r.mu.Unlock()
	for _, e := range happened {
		e.Message, e.Object.Name, e.Object.Namespace = clean(e.Message, maxMessage), clean(e.Object.Name, maxName), clean(e.Object.Namespace, maxName)
		e.Count, e.First, e.Last = 1, now, now
		if before := r.by[e.key()]; before != nil {
			e.Count, e.First = before.Count+1, before.First
			before.repeated = true
		}
		r.last++
		e.ID = r.last
		r.events, r.by[e.key()] = append(r.events, &e), &e
		r.count(&e, 1)
		for r.whole.events > maxEvents || r.whole.bytes > maxBytes {
			r.drop(r.oldestOfMost())
		}
	}
}

func (r *Ring) count(e *Event, sign int) {
	r.whole = r.whole.add(e, sign)
	of := e.source()
	if r.of[of] = r.of[of].add(e, sign); r.of[of].events == 0 {
		delete(r.of, of)
	}
}

func (r *Ring) drop(e *Event) {
	at, _ := slices.BinarySearchFunc(r.events, e.ID, byID)
	r.events = slices.Delete(r.events, at, at+1)
	if !e.repeated {
		delete(r.by, e.key())
	}
	r.count(e, -1)
}

func byID(e *Event, id uint64) int {
	switch {
	case e.ID < id:
		return -1
	case e.ID > id:
		return 1
	}
	return 0
}

// oldestOfMost is the oldest event of the source that has the most bytes. Repeated ones go first, so that an object that flaps
// displaces only its own history.
func (r *Ring) oldestOfMost() *Event {
	var most source
	for of, s := range r.of {
		if s.bytes > r.of[most].bytes {
			most = of
		}
	}
	at := slices.IndexFunc(r.events, func(e *Event) bool { return e.repeated && e.source() == most })
	if at < 0 {
		at = slices.IndexFunc(r.events, func(e *Event) bool { return e.source() == most })
	}
	return r.events[at]
}

// After gives the events with a higher ID, the newest last.
func (r *Ring) After(id uint64) []Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, _ := slices.BinarySearchFunc(r.events, id+1, byID)
	out := make([]Event, 0, len(r.events)-at)
	for _, e := range r.events[at:] {
		out = append(out, *e)
	}
	return out
}

// Watch gives a value at the start and after each Add, several at once to a slow reader, until ctx ends.
func (r *Ring) Watch(ctx context.Context) <-chan struct{} { return r.changed.Watch(ctx) }
