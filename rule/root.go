package rule

import "isthmus.dev/isthmus/mesh"

// Roots returns the root namespaces, whose objects apply to the whole mesh, strongest first. m may be nil.
func (m *Mesh) Roots() []string {
	if m != nil && m.Root != "" {
		return []string{m.Root}
	}
	return []string{mesh.SystemNamespace, mesh.IstioNamespace}
}

// roots returns the root namespaces that are set in a pair.
func roots(first, second string) []string {
	if second == "" {
		return []string{first}
	}
	return []string{first, second}
}

// Selects reports whether the Gateway applies to a gateway with the labels.
func (l *Listen) Selects(labels map[string]string) bool {
	return len(l.Labels) == 0 || mesh.SelectedAny(l.Labels, mesh.GatewayLabels(labels))
}

// Levels are the objects of one kind that can apply to a workload: those of its own namespaces ([mesh.NamespacesOf]) and
// those of the root namespaces, each strongest first. Unused places are nil. Levels are comparable, so they serve as a cache key.
type Levels[T any] struct{ Own, Root [2]*T }

// LevelsOf looks up the levels of a workload in namespace.
func LevelsOf[T any](namespace string, m *Mesh, of func(namespace string) *T) Levels[T] {
	var l Levels[T]
	for i, name := range mesh.NamespacesOf(namespace) {
		l.Own[i] = of(name)
	}
	for i, name := range m.Roots() {
		l.Root[i] = of(name)
	}
	return l
}
