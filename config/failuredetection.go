package config

import (
	"strings"

	"isthmus.dev/isthmus/rule/resilience"
)

// annotationFailureDetection on MeshSettings or a DestinationRule selects a [resilience.Profile]. Istio has no such field.
const annotationFailureDetection = "isthmus.dev/failure-detection"

// failureDetection returns the profile that the object selects, or none.
func (m *maker) failureDetection() resilience.Profile {
	value := m.meta.Annotations[annotationFailureDetection]
	for _, p := range []resilience.Profile{"", resilience.Patient, resilience.Fast} {
		if strings.EqualFold(value, string(p)) {
			return p
		}
	}
	m.invalid([]any{"metadata", "annotations"}, "%s: unknown value %q", annotationFailureDetection, value)("use %s or %s", resilience.Patient, resilience.Fast)
	return ""
}
