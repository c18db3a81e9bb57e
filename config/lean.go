package config

import (
	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

var tracingField = field{
	path: "spec.enableTracing", standard: "true", ours: "unset", test: "config TestLeanSettings",
	note: "`true` gives all proxies of this cluster a tracer. With `false` none has one, whatever [asks for it](metrics.md#traces). " +
		"`lean` makes `false` the default.",
}

// lean sets what proxies leave out to save CPU.
func (m *maker) lean(spec *meshconfig.MeshConfig, out *rule.Protocols) {
	lean := m.setting(settings.Lean).Bool
	out.NoTracing, out.NoCodeStats = lean, lean
	// The API's zero value is false, but its default is true.
	node, _ := m.locate([]any{"spec"})
	if value := childOf(node, "enableTracing"); value != nil && value.ShortTag() != "!!null" {
		out.Tracer, out.NoTracing = spec.GetEnableTracing(), !spec.GetEnableTracing()
	}
	if stats := m.setting(settings.EnvoyCodeStats); stats.Set {
		out.NoCodeStats = !stats.Bool
	}
}
