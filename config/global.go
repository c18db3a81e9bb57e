package config

import (
	"reflect"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// KindNamespace is the kind of a Namespace. One that sets [mesh.AnnotationGlobal] is mesh configuration, and is filed in itself.
// All others are skipped, so [Kinds] does not list the kind.
const KindNamespace = "Namespace"

func namespaceKind() kind {
	return kind{
		Kind:    Kind{Name: KindNamespace, Short: "ns", Versions: []string{"v1"}},
		schema:  goSchema{reflect.TypeFor[corev1.Namespace]()},
		support: fieldTable([]field{{path: "spec.*"}}),
		lower:   lowerNamespace,
	}
}

// isMeshNamespace reports whether a document is a Namespace that configures the mesh.
func isMeshNamespace(root *yaml.Node) bool {
	return text(root, "kind") == KindNamespace && text(root, "apiVersion") == "v1" &&
		child(child(child(root, "metadata"), "annotations"), mesh.AnnotationGlobal) != nil
}

func lowerNamespace(m *maker) any {
	if global := m.setting(settings.Global); global.Set {
		return &mesh.Namespace{Global: global.Bool}
	}
	return nil
}
