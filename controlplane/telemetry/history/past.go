package history

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
)

// This file keeps what a control plane knew in the past hour, so that people can ask how it was.
//
// A [Moment] has the state as it was published, and what does not come from the state, as it was answered. Nothing is copied: one
// state shares with the next whatever is the same in both, so that an hour costs what has changed in it, and nothing when nothing does.
// [History] keeps moments within a number of bytes. Where that is too few, old times are told apart less finely than new ones.

const (
	// Span is how long is remembered: as long as calls are.
	Span = time.Hour
	// Finest is how finely times are told apart.
	Finest = time.Second
	// maxBytes bounds what moments take beside the present.
	maxBytes = 128 << 20
)

// CodeForgotten is the code of errors about a time that is not known.
const CodeForgotten = "forgotten"

// Moment is what was known from At until the next one.
type Moment struct {
	At       time.Time // the first whole second at which it was so
	Snapshot *world.Snapshot
	// Clusters, Proxies and Trust are encoded answers of the admin API, without what changes all the time, such as ages.
	Clusters, Proxies, Trust []byte
}

// same tells whether nothing has changed. Two states that are one to their readers may be two values: of them little is not shared.
func (m *Moment) same(o *Moment) bool {
	return m.Snapshot == o.Snapshot && bytes.Equal(m.Clusters, o.Clusters) && bytes.Equal(m.Proxies, o.Proxies) && bytes.Equal(m.Trust, o.Trust)
}

// share has m use what is the same in an earlier moment.
func (m *Moment) share(with *Moment) {
	for _, one := range []struct{ now, before *[]byte }{{&m.Clusters, &with.Clusters}, {&m.Proxies, &with.Proxies}, {&m.Trust, &with.Trust}} {
		if bytes.Equal(*one.now, *one.before) {
			*one.now = *one.before
		}
	}
}

// kept is a moment, with the bytes that only it and older ones have: those behind it that the next one does not share.
type kept struct {
	Moment
	bytes int
}

// History keeps moments. The zero value is ready; it is for many goroutines.
type History struct {
	limit int // bytes; 0: maxBytes

	mu      sync.RWMutex // guards what follows
	moments []kept       // by time; the last is the present, which costs nothing
	bytes   int
	thinned uint64
}

// Add takes what is known now. What has not changed is no new moment.
func (h *History) Add(m Moment) {
	now := m.At
	m.At = now.Add(Finest - 1).Truncate(Finest) // what came during a second was not there yet when it began
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.moments); n > 0 {
		last := &h.moments[n-1]
		switch m.share(&last.Moment); {
		case m.same(&last.Moment):
			h.forget(now)
			return
		case !m.At.After(last.At): // within the same second, or the clock was set back
			m.At = last.At
			h.moments = h.moments[:n-1]
			if n > 1 {
				h.weigh(n-2, &m)
			}
		default:
			h.weigh(n-1, &m)
		}
	}
	h.moments = append(h.moments, kept{Moment: m})
	h.forget(now)
	for h.bytes > h.max() {
		h.thin(now)
	}
}

func (h *History) max() int {
	if h.limit > 0 {
		return h.limit
	}
	return maxBytes
}

// weigh counts anew what the i-th moment takes, before next.
func (h *History) weigh(i int, next *Moment) {
	of := &h.moments[i]
	h.bytes -= of.bytes
	of.bytes = WeightBeside(&of.Moment, next)
	h.bytes += of.bytes
}

// forget drops the moments that had ended an hour ago.
func (h *History) forget(now time.Time) {
	n := 0
	for ; n+1 < len(h.moments) && !h.moments[n+1].At.After(now.Add(-version.SoakPeriod(Span))); n++ {
		h.bytes -= h.moments[n].bytes
	}
	h.moments = slices.Delete(h.moments, 0, n)
}

// thin leaves out the moment that is missed least: the one before takes its time, and the two together are short, and long ago. The first stays as
// long as there are others, and the last is the present.
func (h *History) thin(now time.Time) {
	least, at := 0.0, 0
	for i := 1; i < len(h.moments)-1; i++ {
		lasted, ago := h.moments[i+1].At.Sub(h.moments[i-1].At), now.Sub(h.moments[i].At)
		if part := float64(lasted) / float64(ago+Finest); at == 0 || part < least {
			least, at = part, i
		}
	}
	h.bytes -= h.moments[at].bytes
	h.moments = slices.Delete(h.moments, at, at+1)
	h.thinned++
	if at > 0 {
		h.weigh(at-1, &h.moments[at].Moment)
	}
}

// At is what was known at a time.
func (h *History) At(at time.Time) (*Moment, error) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	i, found := slices.BinarySearchFunc(h.moments, at, func(k kept, at time.Time) int { return k.At.Compare(at) })
	if !found {
		i--
	}
	if i < 0 {
		err := hint.Code(fmt.Errorf("no history is available for %s", at.UTC().Format(time.RFC3339)), CodeForgotten)
		if len(h.moments) == 0 {
			return nil, hint.Wrap(err, "the control plane has just started; omit the time to get the current state")
		}
		return nil, hint.Wrapf(err, "use %s or later; history covers one hour and is lost when the control plane restarts", h.moments[0].At.UTC().Format(time.RFC3339))
	}
	m := h.moments[i].Moment
	return &m, nil
}

// Since are the states that held at a time or later, the newest first; ok is false if that is not known any more, or was not yet. One that
// held for less than [Finest] may be missing.
func (h *History) Since(at time.Time) (out []*world.Snapshot, ok bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, m := range slices.Backward(h.moments) {
		if n := len(out); n == 0 || out[n-1] != m.Snapshot { // else something beside the state has changed
			out = append(out, m.Snapshot)
		}
		if !m.At.After(at) {
			return out, true
		}
	}
	return nil, false
}

// Size is how much is kept.
type Size struct {
	From    time.Time // the earliest time that can be asked about; zero: none
	Moments int
	Bytes   int    // beside the present
	Thinned uint64 // moments that there was no room for
}

// Size says how much is kept at a time.
func (h *History) Size(now time.Time) Size {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s := Size{Moments: len(h.moments), Bytes: h.bytes, Thinned: h.thinned}
	if len(h.moments) > 0 {
		s.From = h.moments[0].At
		if first := now.Add(-version.SoakPeriod(Span)); s.From.Before(first) {
			s.From = first
		}
	}
	return s
}
