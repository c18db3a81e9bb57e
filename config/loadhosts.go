package config

import "strings"

// annotationLoadHosts on MeshSettings selects when sidecars load hosts. Istio has no such field.
const annotationLoadHosts = "isthmus.dev/load-hosts"

// loadsAllHosts reports whether the object turns load on demand off.
func (m *maker) loadsAllHosts() bool {
	switch value := m.meta.Annotations[annotationLoadHosts]; {
	case strings.EqualFold(value, "All"):
		return true
	case value != "" && !strings.EqualFold(value, "OnDemand"):
		m.invalid([]any{"metadata", "annotations"}, "%s: unknown value %q", annotationLoadHosts, value)("use OnDemand or All")
	}
	return false
}
