package spiffe

import (
	"maps"
	"slices"
	"time"
)

const (
	// settle is how long a client may take to use what it was sent, and to end what it began with what it had before.
	settle = 5 * time.Second
	// back is how long a client may take to come back whose stream has ended; until then it goes on with what it has. It is
	// the longest pause between two attempts of go-spiffe.
	back = 30 * time.Second
)

// holding is what a client has. The certificate is nil for one that asks for bundles alone.
type holding struct {
	certificate *Certificate
	bundles     *Bundles
}

// usage is what clients have, as far as it can be known: what was sent last on each stream, and for a while what was sent
// before, or on a stream that has ended. It is a value without effects; the time is told. Who fetches once and keeps what it
// got is not known of after that while: its certificate stands in the control plane's ledger until it ends.
type usage struct {
	streams map[uint64]holding // zero: nothing was sent yet
	opened  uint64
	fading  map[holding]time.Time // until when
}

func newUsage() usage {
	return usage{streams: map[uint64]holding{}, fading: map[holding]time.Time{}}
}

// open counts a new stream; false: there are too many.
func (u *usage) open() (id uint64, ok bool) {
	if len(u.streams) >= maxStreams {
		return 0, false
	}
	u.opened++
	u.streams[u.opened] = holding{}
	return u.opened, true
}

// sent notes what was sent on a stream.
func (u *usage) sent(id uint64, h holding, now time.Time) {
	u.fade(u.streams[id], now.Add(settle))
	u.streams[id] = h
}

// end notes the end of a stream.
func (u *usage) end(id uint64, now time.Time) {
	u.left(u.streams[id], now)
	delete(u.streams, id)
}

// left notes that a client is without a stream.
func (u *usage) left(h holding, now time.Time) { u.fade(h, now.Add(back)) }

func (u *usage) fade(h holding, until time.Time) {
	if h != (holding{}) && until.After(u.fading[h]) {
		u.fading[h] = until
	}
}

// report gives the serial numbers in use, sorted, and the versions of the present bundles if nobody has others.
func (u *usage) report(present *Bundles, now time.Time) (serials, bundles []string) {
	maps.DeleteFunc(u.fading, func(_ holding, until time.Time) bool { return !now.Before(until) })
	settled := present != nil
	take := func(h holding) {
		if h.certificate != nil {
			serials = append(serials, h.certificate.Serial)
		}
		settled = settled && (h.bundles == nil || h.bundles == present)
	}
	for _, h := range u.streams {
		take(h)
	}
	for h := range u.fading {
		take(h)
	}
	slices.Sort(serials)
	if settled {
		bundles = present.Versions
	}
	return slices.Compact(serials), bundles
}
