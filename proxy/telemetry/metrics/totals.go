package metrics

import (
	"container/list"
	"iter"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Totals are what has been counted since the agent's start, whatever became of its Envoys. Of each side the series that have
// not moved for longest give way to new ones beyond MaxSeries; who reads totals takes one that comes back for a restart. Use NewTotals.
type Totals struct {
	sides [3]side // by traffic.Reporter
	// Evicted is how many series had to give way.
	Evicted uint64
}

type side struct {
	series map[traffic.Series]*list.Element
	order  *list.List // of *total, the one that moved last in front
}

type total struct {
	Moved
	last time.Time // when it moved
}

// NewTotals makes empty totals.
func NewTotals() *Totals {
	t := &Totals{}
	for i := range t.sides {
		t.sides[i] = side{series: map[traffic.Series]*list.Element{}, order: list.New()}
	}
	return t
}

// Add adds what has moved.
func (t *Totals) Add(now time.Time, moved []Moved) {
	for i := range moved {
		m := &moved[i]
		s := &t.sides[m.Reporter]
		if e := s.series[m.Series]; e != nil {
			e.Value.(*total).Add(m.Counts)
			e.Value.(*total).last = now
			s.order.MoveToFront(e)
			continue
		}
		if s.order.Len() == MaxSeries {
			delete(s.series, s.order.Remove(s.order.Back()).(*total).Series)
			t.Evicted++
		}
		s.series[m.Series] = s.order.PushFront(&total{*m, now})
	}
}

// WithoutHandshakes removes unfinished TLS handshakes from moved, see [traffic.Series.OnlyClosed].
func (t *Totals) WithoutHandshakes(moved []Moved) []Moved {
	plaintext := map[mesh.Host]bool{}
	for i := range moved {
		if m := &moved[i]; m.Opened > 0 && m.Source == (traffic.Party{}) {
			plaintext[m.Service] = true
		}
	}
	return slices.DeleteFunc(moved, func(m Moved) bool {
		return m.OnlyClosed(&m.Counts) && !plaintext[m.Service] && t.sides[m.Reporter].series[m.Series] == nil
	})
}

// Len is how many series there are.
func (t *Totals) Len() int { return len(t.sides[0].series) + len(t.sides[1].series) }

// All gives each series with its total.
func (t *Totals) All() iter.Seq[*Moved] {
	return func(yield func(*Moved) bool) {
		for _, s := range t.sides {
			for e := s.order.Front(); e != nil; e = e.Next() {
				if !yield(&e.Value.(*total).Moved) {
					return
				}
			}
		}
	}
}

// Received returns the series of the calls that the proxy has received, as far as the overrides report them.
func (t *Totals) Received(now time.Time, overrides Overrides) (out []traffic.Recent) {
	for e := t.sides[traffic.Destination].order.Front(); e != nil; e = e.Next() {
		all := e.Value.(*total)
		for _, m := range overrides.Told([]Moved{all.Moved}) {
			out = append(out, traffic.Recent{
				Series: m.Series, Requests: m.Requests > 0, Opened: m.Opened > 0, Denied: m.Denied > 0, IdleMs: now.Sub(all.last).Milliseconds(),
			})
		}
	}
	return out
}
