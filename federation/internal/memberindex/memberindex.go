// Package memberindex finds members in constant time, for code that looks up each of them after every new document.
package memberindex

import (
	"sync"

	"isthmus.dev/isthmus/mesh"
)

// Index remembers where the members were last found. It is safe for concurrent use, and its zero value is ready.
type Index struct {
	mu        sync.Mutex // guards positions
	positions map[mesh.ClusterName]int
}

// Member returns the same as t.Member. It searches only for names that are new, have moved, or are not members.
func (x *Index) Member(t *mesh.Trust, name mesh.ClusterName) (*mesh.Member, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i, ok := x.positions[name]; ok && i < len(t.Members) && t.Members[i].Name == name {
		return &t.Members[i], true
	}
	m, ok := t.Member(name)
	if ok {
		x.positions = make(map[mesh.ClusterName]int, len(t.Members))
		for i := range t.Members {
			x.positions[t.Members[i].Name] = i
		}
	}
	return m, ok
}
