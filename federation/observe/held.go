package observe

import (
	"cmp"
	"slices"
	"sync"

	"isthmus.dev/isthmus/mesh/traffic"
)

// held are the counts of one digest, by key, for the next one to be compared with. There is one for each of a thousand clusters, so
// it is a list and no map, which would take twice as much.
type held []heldCount

type heldCount struct {
	Key
	traffic.Sparse
}

func (k *Key) compare(o *Key) int {
	if k.Used != o.Used {
		if k.Used {
			return 1
		}
		return -1
	}
	return cmp.Or(cmp.Compare(k.Service.Name, o.Service.Name), cmp.Compare(k.Service.Namespace, o.Service.Namespace),
		cmp.Compare(k.Other, o.Other), cmp.Compare(k.Protocol, o.Protocol))
}

func (h held) of(key Key) (traffic.Sparse, bool) {
	i, found := slices.BinarySearchFunc(h, &key, func(c heldCount, key *Key) int { return c.compare(key) })
	if !found {
		return "", false
	}
	return h[i].Sparse, true
}

// counts are those of a digest that is being read.
type counts map[Key]traffic.Sparse

// unused are for the next digest, whoever sends it.
var unused = sync.Pool{New: func() any { return counts{} }}

func (c counts) held() held {
	out := make(held, 0, len(c))
	for key, count := range c {
		out = append(out, heldCount{key, count})
	}
	slices.SortFunc(out, func(a, b heldCount) int { return a.compare(&b.Key) })
	return out
}

func (c counts) free() {
	clear(c)
	unused.Put(c)
}
