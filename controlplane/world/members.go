package world

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// changedExporters returns the members whose exports may merge differently under the next version of the federation.
func changedExporters(old, next *mesh.Trust) map[mesh.ClusterName]bool {
	changed, position := map[mesh.ClusterName]bool{}, map[mesh.ClusterName]int{}
	if old != nil {
		for i := range old.Members {
			changed[old.Members[i].Name], position[old.Members[i].Name] = true, i
		}
	}
	if next == nil {
		return changed
	}
	last := -1 // imports list their exporters in document order, so the unchanged members must keep theirs
	for i := range next.Members {
		m := &next.Members[i]
		changed[m.Name] = true
		if at, known := position[m.Name]; known && at > last && old.Self == next.Self {
			if was := &old.Members[at]; was.Region == m.Region && was.Admitted == m.Admitted && slices.Equal(was.Namespaces, m.Namespaces) {
				delete(changed, m.Name)
				last = at
			}
		}
	}
	return changed
}

// markExports reports the services that members export which have changed since an older version of the federation.
func (s *state) markExports(old *mesh.Trust, changed func(mesh.ServiceName)) {
	members, sameName := changedExporters(old, s.Identity), old != nil && s.Identity != nil && old.Self == s.Identity.Self
	for member := range members {
		for name := range exportsOf(s.Remote.At(member)) {
			changed(name)
		}
	}
	if s.Identity == nil || sameName && !members[s.Identity.Self] {
		return
	}
	for name := range s.Imports.Keys() { // this cluster may have had another name
		changed(name)
	}
	for name, service := range s.Services.All() {
		if service.Export != nil {
			changed(name)
		}
	}
}
