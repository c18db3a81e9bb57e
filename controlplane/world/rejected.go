package world

import "isthmus.dev/isthmus/mesh"

// setRejected replaces Snapshot.Rejected, and keeps the same map if nothing differs.
func (f *folding) setRejected(u mesh.SetRejected) {
	next := f.state.Rejected
	for name := range f.state.Rejected.Keys() {
		if u.Findings[name] == nil {
			next = next.With(nil, name)
		}
	}
	for name, findings := range u.Findings {
		next = with(next, name, &findings)
	}
	f.state.Rejected = next
}
