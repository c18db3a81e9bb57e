package config

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/mesh"
)

// annotationDistribution is Istio's form of trafficDistribution, for Services and ServiceEntries.
const annotationDistribution = "networking.istio.io/traffic-distribution"

// zonePreference returns the path of the field or annotation by which a Service requests zone preference, or "".
func (m *maker) zonePreference(spec *corev1.ServiceSpec) string {
	if value := spec.TrafficDistribution; value != nil && m.prefersZone(*value, "spec", "trafficDistribution") {
		return "spec.trafficDistribution"
	}
	if path := m.annotatedZonePreference(); path != "" {
		return path
	}
	// As in Kubernetes, the deprecated annotation takes precedence, and only these two spellings enable it.
	for _, name := range []string{corev1.DeprecatedAnnotationTopologyAwareHints, corev1.AnnotationTopologyMode} {
		if value, set := m.meta.Annotations[name]; value == "Auto" || value == "auto" {
			return "metadata.annotations." + name
		} else if set {
			break
		}
	}
	return ""
}

// annotatedZonePreference returns the path of Istio's annotation if it requests zone preference, or "".
func (m *maker) annotatedZonePreference() string {
	if m.prefersZone(m.meta.Annotations[annotationDistribution], "metadata", "annotations", annotationDistribution) {
		return "metadata.annotations." + annotationDistribution
	}
	return ""
}

// prefersZone reads a traffic distribution. An unknown value is only a warning, because Kubernetes may add values and
// rejecting the Service would remove it from the mesh.
func (m *maker) prefersZone(value string, at ...any) bool {
	switch strings.ToLower(value) {
	case "":
		return false
	case "preferclose", "prefersamezone":
		return true
	case "prefersamenode":
		m.info(mesh.CodeNoEffect, at, "PreferSameNode acts as PreferSameZone: sidecars do not rank endpoints by node")(
			"no change is needed, unless requests must stay on the node")
		return true
	}
	m.warning(mesh.CodeNoEffect, at, "unknown traffic distribution %q is ignored", value)("use PreferSameZone")
	return false
}
