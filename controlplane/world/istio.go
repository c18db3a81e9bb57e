package world

import (
	"bytes"

	"isthmus.dev/isthmus/controlplane/internal/istiopeers"
	"isthmus.dev/isthmus/mesh"
)

// joinIstio adds the setting trustIstio to the identity by which proxies are served. A setting that conflicts with the
// federation has no effect, and a check reports it.
func (f *folding) joinIstio() {
	s := &f.state
	if s.Identity == nil || !f.trust && f.old.Mesh == s.Mesh {
		return
	}
	next := *s.Identity
	next.IstioDomain, next.IstioPEM = "", nil
	if s.Mesh != nil && s.Mesh.Istio != nil {
		if anchors, err := istiopeers.Anchors(s.Mesh.Istio, &next); err == nil {
			next.IstioDomain, next.IstioPEM = mesh.TrustDomain(s.Mesh.Istio.Domain), anchors
		}
	}
	if next.IstioDomain != s.Identity.IstioDomain || !bytes.Equal(next.IstioPEM, s.Identity.IstioPEM) {
		s.Identity, f.trust = &next, true
	}
}

// istioDomain is the trust domain of the Istio sidecars that proxies trust, or empty.
func (s *state) istioDomain() mesh.TrustDomain {
	if s.Identity == nil {
		return ""
	}
	return s.Identity.IstioDomain
}
