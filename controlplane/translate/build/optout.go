package build

import (
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// notGlobal reports whether a Service opts out of global names, as opposed to setting nothing.
func notGlobal(s *mesh.Service) bool { return s.Global != nil && !*s.Global }

// namespaceNotGlobal is notGlobal for a Namespace.
func namespaceNotGlobal(s *world.Snapshot, name string) bool {
	o := s.Objects.At(mesh.ObjectName{Kind: config.KindNamespace, Namespace: name, Name: name})
	if o == nil {
		return false
	}
	namespace, ok := (*o).(*mesh.Namespace)
	return ok && !namespace.Global
}

// markNamespaces reports the Services of the Namespaces that have changed.
func (st *step) markNamespaces(changed func(mesh.Host)) {
	for object := range immutable.Diff(st.old.Objects, st.new.Objects) {
		if object.Kind != config.KindNamespace {
			continue
		}
		for name := range st.new.Services.Keys() {
			if name.Namespace == object.Name {
				changed(name.LocalHost())
			}
		}
	}
}
