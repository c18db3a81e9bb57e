package rule

// Paths is how proxies normalize request paths beyond Istio's BASE, which always applies. The zero value is BASE.
type Paths struct {
	// MergeSlashes turns adjacent slashes into one.
	MergeSlashes bool
	// DecodeSlashes first decodes %2F and %5C.
	DecodeSlashes bool
}

// PathNormalization returns the mesh's setting; m may be nil.
func (m *Mesh) PathNormalization() Paths {
	if m == nil {
		return Paths{}
	}
	return m.Paths
}
