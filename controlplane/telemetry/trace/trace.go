// Package trace keeps the spans of single requests that this cluster's proxies have seen lately, and finds them by what happened.
//
//	trace.go   the ring, bounded in bytes    search.go  which traces somebody looks for
//	read.go    spans as proxies send them    whole.go   a trace with other clusters' part
package trace

import (
	"container/list"
	"slices"
	"sync"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Bounds of a Store.
const (
	maxBytes = 16 << 20
	maxSpans = 1000 // of one trace
)

// Store keeps the newest traces. Who makes the most of them loses them first, so a caller that has every request traced takes nothing from
// what others have. It is safe for concurrent use.
type Store struct {
	bytes int // the bound

	mu      sync.Mutex // guards all below
	size    int
	traces  map[traffic.TraceID]*held
	callers map[caller]*made
	dropped uint64
}

// held is a trace. Its spans are in the order in which they came.
type held struct {
	spans []traffic.Span
	size  int
	by    caller
	place *list.Element // in made.traces
}

// caller is who began a trace, as far as this cluster has seen: by certificate, and of another cluster nothing but that cluster.
type caller struct {
	cluster   mesh.ClusterName
	principal string
}

type made struct {
	size   int
	traces *list.List // of traffic.TraceID, the oldest first
}

// New makes an empty store.
func New() *Store {
	return &Store{bytes: maxBytes, traces: map[traffic.TraceID]*held{}, callers: map[caller]*made{}}
}

// Add adds the spans that a proxy of this cluster has seen.
func (s *Store) Add(self mesh.ClusterName, spans []traffic.Span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range spans {
		s.add(self, spans[i])
	}
	for s.size > s.bytes {
		s.forget()
	}
}

// add needs mu.
func (s *Store) add(self mesh.ClusterName, span traffic.Span) {
	h, size := s.traces[span.Trace], sizeOf(&span)
	if h == nil {
		by := caller{cluster: span.Source.Cluster}
		if by.cluster == self {
			by.principal = span.Source.Principal
		}
		m := s.callers[by]
		if m == nil {
			m = &made{traces: list.New()}
			s.callers[by] = m
		}
		h = &held{by: by, place: m.traces.PushBack(span.Trace)}
		s.traces[span.Trace] = h
	}
	if len(h.spans) == maxSpans || slices.ContainsFunc(h.spans, func(o traffic.Span) bool { return o.ID == span.ID }) {
		s.dropped++
		return
	}
	h.spans = append(h.spans, span)
	h.size += size
	s.callers[h.by].size += size
	s.size += size
}

// forget forgets the oldest trace of who has the most. It needs mu.
func (s *Store) forget() {
	var most *made
	for _, m := range s.callers {
		if most == nil || m.size > most.size {
			most = m
		}
	}
	id := most.traces.Remove(most.traces.Front()).(traffic.TraceID)
	h := s.traces[id]
	delete(s.traces, id)
	most.size -= h.size
	s.size -= h.size
	if most.traces.Len() == 0 {
		delete(s.callers, h.by)
	}
}

// fixed is what a span takes without its texts: of those, names that many spans have are in memory once for each.
const fixed = 640

func sizeOf(s *traffic.Span) int {
	n := fixed + len(s.Service) + len(s.Method) + len(s.Path) + len(s.Route) + len(s.Tried) + len(s.RequestID)
	for _, p := range []*traffic.Party{&s.Source, &s.Destination} {
		n += len(p.Cluster) + len(p.Namespace) + len(p.Workload) + len(p.App) + len(p.Version) + len(p.Principal)
	}
	for _, t := range s.Tags {
		n += 32 + len(t.Name) + len(t.Value)
	}
	return n
}

// Get gives the spans of a trace, by the time when they began; none: it is not known.
func (s *Store) Get(id traffic.TraceID) []traffic.Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.traces[id]
	if h == nil {
		return nil
	}
	spans := slices.Clone(h.spans)
	Sort(spans)
	return spans
}

// Size is how many traces there are, and how many bytes they take.
func (s *Store) Size() (traces, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.traces), s.size
}

// Sort sorts spans by the time when they began.
func Sort(spans []traffic.Span) {
	slices.SortStableFunc(spans, func(a, b traffic.Span) int { return a.Start.Compare(b.Start) })
}
