package gossip

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

// The library probes and informs random members, and each of them costs a TLS handshake. Above mostProbed members it
// therefore only responds. Liveness then comes from a few lasting links, over which each member
// sends the age of its latest news of every member. A member's news of itself always has the age 0.
const (
	mostProbed = 32

	// An age takes one byte. noNews also stands for every age that does not fit.
	ageUnit = 500 * time.Millisecond
	noNews  = 255

	// maxListed limits the members in a frame. Twice the largest federation fits in maxPacket.
	maxListed = 2000
)

func (l *List) isLarge(t *mesh.Trust) bool {
	return len(t.Members) > cmp.Or(l.config.MostProbed, mostProbed)
}

// agesEvery is the time between two frames on a link. It grows with the frame, which holds the traffic constant.
func agesEvery(members int) time.Duration {
	return min(max(time.Duration(members)*15*time.Millisecond, 3*time.Second), 15*time.Second)
}

// expiry is the age from which a member is dead. News needs up to about three periods to reach everyone, and replacing
// a broken link takes two more.
func expiry(members int) time.Duration { return 6*agesEvery(members) + 15*time.Second }

// memberID names a member on a link. Members that block others have different lists, so positions do not suffice.
type memberID uint64

func idOf(c mesh.ClusterName) memberID {
	address := addressOf(c).As16()
	return memberID(binary.BigEndian.Uint64(address[8:]))
}

// listing is the members in the order of the document. It is replaced, never changed.
type listing struct {
	self   memberID
	ids    []memberID
	sights []*sight // nil for this cluster
}

// frame encodes this cluster's ages for a link whose last frame listed the members sent, and returns the new list:
//
//	members kept from the last list: 2 | members added: 2 | their IDs: 8 each | the ages of all: 1 each
func (l *List) frame(sent []memberID, now time.Time) ([]byte, []memberID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids, kept := l.listing.ids, 0
	for kept < min(len(ids), len(sent)) && ids[kept] == sent[kept] {
		kept++
	}
	b := make([]byte, 0, 4+8*(len(ids)-kept)+len(ids))
	b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, uint16(kept)), uint16(len(ids)-kept))
	for _, id := range ids[kept:] {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	for _, s := range l.listing.sights {
		age := time.Duration(0)
		if s != nil {
			// Rounding up makes news older with each hop, so that it cannot circulate for ever.
			age = min(now.Sub(s.news)/ageUnit+1, noNews)
		}
		b = append(b, byte(age))
	}
	return b, ids
}

// parseFrame applies a frame to the list of its link, and returns the new list with one age for each member.
func parseFrame(b []byte, listed []memberID) ([]memberID, []byte, error) {
	r := untrusted.New("gossip ages", b)
	kept, added := int(r.Uint16("members kept")), int(r.Uint16("members added"))
	if kept > len(listed) || kept+added > maxListed {
		r.Fail("it keeps %d of %d members and adds %d (limit %d in all)", kept, len(listed), added, maxListed)
		return nil, nil, r.Err()
	}
	listed = slices.Grow(listed[:kept], added)
	for range added {
		listed = append(listed, memberID(r.Uint64("member")))
	}
	ages := r.Bytes("ages", len(listed), maxListed)
	return listed, ages, r.End()
}

// takeAges keeps the news that is later than this cluster's own.
func (l *List) takeAges(listed []memberID, ages []byte, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, id := range listed {
		if s := l.byID[id]; s != nil && ages[i] != noNews {
			if news := now.Add(-time.Duration(ages[i]) * ageUnit); news.After(s.news) {
				s.news = news
			}
		}
	}
	l.judgeAges(now)
}

// judgeAges turns ages into verdicts in a large federation. The return of a member is passed on at once. It needs mu.
func (l *List) judgeAges(now time.Time) {
	if !l.large {
		return
	}
	oldest := now.Add(-expiry(len(l.listing.ids)))
	changed, returned := false, false
	for _, s := range l.listing.sights {
		switch {
		case s == nil:
		case s.restarted(now):
			s.said.Leaving, s.gossip, changed, returned = false, up, true, true
		case s.news.After(oldest) && s.gossip != up:
			s.gossip, changed, returned = up, true, true
		case !s.news.After(oldest) && (s.gossip == up || s.gossip == unknown && s.since.Before(oldest)):
			s.gossip, changed = down, true
		}
	}
	if changed {
		l.changed.Ring()
	}
	if returned {
		l.returned.Ring()
	}
}

// setLarge forgets what the other way of gossiping has found out, apart from who was alive just now.
func (l *List) setLarge(large bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.large == large {
		return
	}
	l.large = large
	clear(l.trips)
	for _, s := range l.sights {
		if s.gossip == up && large {
			s.news = now
		} else if s.gossip == up {
			s.gossip, s.since = unknown, now
		}
		s.said, s.unread = Meta{}, nil
	}
	l.changed.Ring()
}
