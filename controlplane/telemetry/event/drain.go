package event

import (
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// drains reports the members, this cluster included, that were drained or undrained.
func (s *step) drains() {
	a, b := s.a.Snapshot, s.b.Snapshot
	if a.Drained != b.Drained && s.self != "" {
		s.drain(clusterObject(s.self), b.Drained)
	}
	for name := range immutable.Diff(a.Remote, b.Remote) {
		if was, is := a.Remote.At(name), b.Remote.At(name); is != nil && is.Drained != (was != nil && was.Drained) {
			s.drain(clusterObject(name), is.Drained)
		}
	}
}

func (s *step) drain(cluster mesh.ObjectName, drained bool) {
	if drained {
		s.add(Warning, Drained, cluster, "drained; its exported services get traffic only if no other cluster can serve it")
	} else {
		s.add(Normal, Undrained, cluster, "no longer drained")
	}
}
