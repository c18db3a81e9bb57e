package mesh

import (
	"sync"
)

// This file finds members in constant time, for code that looks up each of them after every new document.

// MemberIndex remembers where the members were last found. It is safe for concurrent use, and its zero value is ready.
type MemberIndex struct {
	mu        sync.Mutex // guards positions
	positions map[ClusterName]int
}

// Member returns the same as t.Member. It searches only for names that are new, have moved, or are not members.
func (x *MemberIndex) Member(t *Trust, name ClusterName) (*Member, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i, ok := x.positions[name]; ok && i < len(t.Members) && t.Members[i].Name == name {
		return &t.Members[i], true
	}
	m, ok := t.Member(name)
	if ok {
		x.positions = make(map[ClusterName]int, len(t.Members))
		for i := range t.Members {
			x.positions[t.Members[i].Name] = i
		}
	}
	return m, ok
}
