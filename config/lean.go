package config

import (
	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/rule"
)

// Annotations on MeshSettings. Istio's MeshConfig has no such fields.
const (
	// annotationLean turns off tracing and Envoy's per-code statistics, unless their own settings turn them on.
	annotationLean      = "isthmus.dev/lean"
	annotationCodeStats = "isthmus.dev/envoy-code-stats"
)

var tracingField = field{
	path: "spec.enableTracing", standard: "true", test: "config TestLeanSettings",
	note: "`false` removes the tracer from this cluster's proxies. So does the annotation [`" + annotationLean +
		"`](metrics.md#lean-proxies), unless this field is `true`.",
}

// lean sets what proxies leave out to save CPU.
func (m *maker) lean(spec *meshconfig.MeshConfig, out *rule.Protocols) {
	lean, _ := m.switchAnnotation(annotationLean)
	out.NoTracing, out.NoCodeStats = lean, lean
	// The API's zero value is false, but its default is true.
	node, _ := m.locate([]any{"spec"})
	if value := childOf(node, "enableTracing"); value != nil && value.ShortTag() != "!!null" {
		out.NoTracing = !spec.GetEnableTracing()
	}
	if on, set := m.switchAnnotation(annotationCodeStats); set {
		out.NoCodeStats = !on
	}
}
