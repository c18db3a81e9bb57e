package document

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
)

// Restore makes another member the authority, which has the key of the root that signs. The term grows by one: from here
// on this chain counts, and not the one that the old authority may go on with. Grants stay as they are.
func Restore(prev *Sealed, key Key, authority mesh.ClusterName, now time.Time) (*Sealed, error) {
	if _, ok := prev.Member(authority); !ok {
		return nil, fmt.Errorf("make cluster %q the authority: %w", authority, ErrUnknown)
	}
	d := next(prev, now)
	d.Version.Term++
	d.termBegan = now.UnixNano()
	for i := range d.Members {
		d.Members[i].Authority = d.Members[i].Name == authority
	}
	return sign(d, []Key{key})
}

// Vouches tells whether a root that is trusted in d, and not tainted, has signed a document of another branch: a root from
// before cannot undo its own end.
func Vouches(d, s *Sealed) bool {
	return slices.ContainsFunc(d.Roots, func(r Root) bool { return r.State != documentpb.Root_TAINTED && s.signedBy(&r) })
}
