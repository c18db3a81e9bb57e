package gossip

import "isthmus.dev/isthmus/mesh"

// Forget withdraws what [List.Report] has said about a member, because no stream to it is needed any more.
func (l *List) Forget(member mesh.ClusterName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.sights[member]; s != nil && s.stream != unknown {
		s.stream = unknown
		l.changed.Ring()
	}
}
