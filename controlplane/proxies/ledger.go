package proxies

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// Bounds of the ledger. A proxy that asks again and again pushes out its own oldest entries, which a later one of the
// same proxy outlives, and never another's. Its application's certificates are counted apart.
const (
	maxPerProxy = 16
	maxLeaves   = 1 << 16
)

// Leaf is one certificate that was issued to a proxy. Numbers grow with each, over restarts too.
type Leaf struct {
	Number uint64
	identity.Issued
}

// leaves are the certificates that were issued and may still be in use, by proxy. It is a value: adding makes another.
type leaves struct {
	of   immutable.Map[mesh.ProxyID, []Leaf] // each by end, soonest first; never empty
	size int                                 // 0 <= size <= maxLeaves
	next uint64                              // number of the next entry; no number is given twice
	// unknown is until when certificates may be in use that are not here, because a damaged file had them; aside is
	// where that file is.
	unknown time.Time
	aside   string
	usage   usage
}

// add records e, whose number is l.next unless it comes from a file. It fails when the ledger is full of other proxies' unexpired certificates.
func (l leaves) add(e Leaf, now time.Time) (leaves, error) { return l.addWithin(e, now, maxPerProxy) }

// addWithin is add, in which e replaces the oldest certificate of a proxy that has limit or more.
func (l leaves) addWithin(e Leaf, now time.Time, limit int) (leaves, error) {
	if l.size >= maxLeaves {
		l = l.prune(now)
	}
	before := l
	var old, of []Leaf
	if have := l.of.At(e.ProxyID); have != nil {
		old = *have
		l.size -= len(*have)
		of = slices.DeleteFunc(slices.Clone(*have), func(e Leaf) bool { return now.After(e.NotAfter) })
	}
	same := func(o Leaf) bool { return o.Application == e.Application }
	if oldest := slices.IndexFunc(of, same); oldest >= 0 && count(of, same) >= limit {
		of = slices.Delete(of, oldest, oldest+1)
	}
	if l.size+len(of) >= maxLeaves {
		return before, fmt.Errorf("the limit of %d unexpired certificates is reached; no new certificate is issued until an existing one expires", maxLeaves)
	}
	at, _ := slices.BinarySearchFunc(of, e, func(a, b Leaf) int { return a.NotAfter.Compare(b.NotAfter) })
	of = slices.Insert(of, at, e)
	l.of = l.of.With(map[mesh.ProxyID]*[]Leaf{e.ProxyID: &of})
	l.size += len(of)
	l.usage = l.usage.replace(old, of)
	l.next = max(l.next, e.Number+1)
	return l, nil
}

// prune leaves out what has expired, and the damaged file when nothing that it had can be in use.
func (l leaves) prune(now time.Time) leaves {
	if !now.Before(l.unknown) {
		l.unknown, l.aside = time.Time{}, ""
	}
	edit := l.of.Edit()
	for id, of := range l.of.All() {
		kept := slices.DeleteFunc(slices.Clone(*of), func(e Leaf) bool { return now.After(e.NotAfter) })
		l.size -= len(*of) - len(kept)
		switch len(kept) {
		case len(*of):
			continue
		case 0:
			edit.Drop(id)
		default:
			edit.Put(id, &kept)
		}
		l.usage = l.usage.replace(*of, kept)
	}
	l.of = edit.Map()
	return l
}

// without omits the certificates of the proxies that are gone.
func (l leaves) without(gone func(mesh.ProxyID) bool) leaves {
	edit := l.of.Edit()
	for id, of := range l.of.All() {
		if gone(id) {
			l.size -= len(*of)
			l.usage = l.usage.replace(*of, nil)
			edit.Drop(id)
		}
	}
	l.of = edit.Map()
	return l
}

// list gives the unexpired certificates, the next to expire first.
func (l leaves) list(now time.Time) []Leaf {
	var out []Leaf
	for _, of := range l.of.All() {
		for _, e := range *of {
			if !now.After(e.NotAfter) {
				out = append(out, e)
			}
		}
	}
	slices.SortFunc(out, func(a, b Leaf) int {
		return cmp.Or(a.NotAfter.Compare(b.NotAfter), cmp.Compare(a.Serial, b.Serial))
	})
	return out
}

// end is when the last certificate of a proxy ends, or ended; zero if none is known. What its application has is of no use
// to it.
func (l leaves) end(id mesh.ProxyID) time.Time {
	if of := l.of.At(id); of != nil {
		for _, e := range slices.Backward(*of) {
			if !e.Application {
				return e.NotAfter
			}
		}
	}
	return time.Time{}
}

func count(of []Leaf, is func(Leaf) bool) (n int) {
	for _, e := range of {
		if is(e) {
			n++
		}
	}
	return n
}
