package roster

import (
	"slices"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
)

// Hold makes Trust treat every other member as blocked and omit the links, or ends that. It is not stored.
func (r *Roster) Hold(hold bool) {
	if r.held.Swap(hold) != hold {
		r.changed.Ring()
	}
}

// OnHold reports the last value of Hold.
func (r *Roster) OnHold() bool { return r.held.Load() }

// others are the names of all members but one.
func others(d *document.Sealed, self mesh.ClusterName) (names []mesh.ClusterName) {
	for _, m := range d.Members {
		if m.Name != self {
			names = append(names, m.Name)
		}
	}
	return names
}

// blockRevived blocks the members that a change of branches would trust again: the dropped branch, from fork to dropped,
// evicted them or superseded their key, and next lists them as they were at the fork. Callers hold r.mu.
func (r *Roster) blockRevived(fork, dropped, next *document.Sealed) error {
	for _, m := range next.Members {
		before, ok := fork.Member(m.Name)
		if !ok || before.IntermediateKey != m.IntermediateKey {
			continue
		}
		evicted := slices.ContainsFunc(dropped.Burnt, func(b document.Burnt) bool { return b.Name == m.Name && b.Evicted })
		later, member := dropped.Member(m.Name)
		if evicted || member && later.IntermediateKey != m.IntermediateKey {
			if err := r.setBlocked(m.Name, true); err != nil {
				return err
			}
		}
	}
	return nil
}
