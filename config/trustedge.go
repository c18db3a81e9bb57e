package config

// annotationTrustEdge on MeshSettings selects whether an edge proxy's certificate counts as a client's identity.
const annotationTrustEdge = "isthmus.dev/trust-edge"

// trustsEdge returns nil if the annotation is not set. An invalid value counts as false, which restricts access.
func (m *maker) trustsEdge() *bool {
	value, set := m.meta.Annotations[annotationTrustEdge]
	if !set {
		return nil
	}
	if value != "true" && value != "false" {
		at := []any{"metadata", "annotations"}
		m.invalid(at, "%s: %q is not a boolean", annotationTrustEdge, value)(`set it to "true" or "false"`)
	}
	return new(value == "true")
}
