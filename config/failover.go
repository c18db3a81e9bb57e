package config

import (
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/boundary"
	"isthmus.dev/isthmus/internal/spill"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Annotations for traffic between clusters. Istio has no such fields.
const (
	annotationThreshold   = "isthmus.dev/failover-threshold" // on a DestinationRule or MeshSettings
	annotationSpillOnLoad = "isthmus.dev/spill-on-load"      // likewise
	annotationFailover    = "isthmus.dev/failover"           // on a VirtualService
)

// spill returns the object's settings for spill-over.
func (m *maker) spill() spill.Settings {
	var out spill.Settings
	out.OnLoad, out.HasOnLoad = m.switchAnnotation(annotationSpillOnLoad)
	value, set := m.meta.Annotations[annotationThreshold]
	if !set {
		return out
	}
	percent, err := strconv.ParseUint(strings.TrimSpace(value), 10, 8)
	if err != nil || percent > 100 {
		m.ignoreAnnotation(annotationThreshold, "is not a whole number from 0 to 100", `write the percentage without a sign, such as "50"`)
		return out
	}
	out.Threshold, out.HasThreshold = uint8(percent), true
	return out
}

// checkSpillOnLoad reports a DestinationRule that requests both spill-over by load and consistent hashing.
func (m *maker) checkSpillOnLoad(p *rule.Policy) {
	hashed := func(s rule.Settings) bool { return s.Hashed(true) }
	if p.Spill.OnLoad && slices.ContainsFunc(p.All(), hashed) {
		m.warning(mesh.CodeNoEffect, []any{"metadata", "annotations", annotationSpillOnLoad},
			"%s has no effect where consistentHash applies, which keeps each key on one endpoint", annotationSpillOnLoad)(
			"remove the annotation or consistentHash")
	}
}

// pinsSplits reports whether a VirtualService turns failover between the destinations of its routes off.
func (m *maker) pinsSplits() bool {
	on, set := m.switchAnnotation(annotationFailover)
	return set && !on
}

// switchAnnotation reads an annotation that is true or false. Any other value gets a warning, and counts as not set.
func (m *maker) switchAnnotation(name string) (on, set bool) {
	value, set := m.meta.Annotations[name]
	word := strings.ToLower(strings.TrimSpace(value))
	if set && word != "true" && word != "false" {
		m.ignoreAnnotation(name, "is neither true nor false", `use "true" or "false"`)
		return false, false
	}
	return word == "true", set
}

func (m *maker) ignoreAnnotation(name, problem, fix string) {
	m.warning(mesh.CodeAnnotation, []any{"metadata", "annotations", name},
		"%s: %.64q %s, so the default applies", name, m.meta.Annotations[name], problem)("%s", fix)
}

// misplacedFailover reports these annotations on a kind that does not read them.
func (m *maker) misplacedFailover() {
	policies := []string{KindDestinationRule, KindMeshSettings}
	for _, a := range []struct {
		name  string
		kinds []string
	}{
		{annotationThreshold, policies}, {annotationSpillOnLoad, policies}, {boundary.Annotation, policies},
		{annotationFailover, []string{KindVirtualService}},
	} {
		if _, set := m.meta.Annotations[a.name]; set && !slices.Contains(a.kinds, m.item.Kind) {
			m.warning(mesh.CodeAnnotation, []any{"metadata", "annotations", a.name}, "%s has no effect on a %s", a.name, m.item.Kind)(
				"move it to a %s", strings.Join(a.kinds, " or "))
		}
	}
}
