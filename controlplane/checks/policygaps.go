package checks

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// ExporterPolicies warns of the services that only some of their exporters restrict, once for each namespace.
func ExporterPolicies(s *world.Snapshot) (out []health.Check) {
	gaps := map[string][]string{}
	for name := range s.Imports.Keys() {
		for _, f := range analyze.PolicyGaps(s, name) {
			gaps[name.Namespace] = append(gaps[name.Namespace], f.Message)
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(gaps)) {
		slices.Sort(gaps[namespace])
		out = append(out, health.Check{
			ID: "exporter-policies/" + namespace, Status: health.Warn, Namespace: namespace,
			Message: hint.Several(gaps[namespace], 3), Hint: analyze.PolicyGapFix,
		})
	}
	return out
}
