package roster

import (
	"slices"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
)

// Vouching are the roots of all documents kept, the newest first: those that have ended still say who a member was that slept
// since. One that was tainted in any of them says nothing, once it has ended: until then everybody takes it, and who missed the
// keys that come with the next root has no other way to them.
func (r *Roster) Vouching() []document.Root {
	held := r.state.Load()
	if held == nil {
		return nil
	}
	var out []document.Root
	tainted, seen := map[mesh.RootID]bool{}, map[mesh.RootID]bool{}
	for _, e := range slices.Backward(held.chain) {
		for _, root := range e.era.roots {
			tainted[root.ID] = tainted[root.ID] || root.State == documentpb.Root_TAINTED
			if !seen[root.ID] {
				seen[root.ID] = true
				out = append(out, root)
			}
		}
	}
	return slices.DeleteFunc(out, func(root document.Root) bool {
		_, trusted := held.current.Root(root.ID[:])
		return tainted[root.ID] && !trusted
	})
}

// RootsHeld returns, for each cluster, the root CAs that the retained documents list while it was the authority.
func (r *Roster) RootsHeld() map[mesh.ClusterName][]mesh.RootID {
	held := map[mesh.ClusterName][]mesh.RootID{}
	for _, e := range r.entries() {
		for _, root := range e.era.roots {
			if c := e.era.authority; !slices.Contains(held[c], root.ID) {
				held[c] = append(held[c], root.ID)
			}
		}
	}
	return held
}
