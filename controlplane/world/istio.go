package world

import (
	"bytes"
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/admission"
)

// joinIstio adds the setting trustIstio to the identity by which proxies are served. A setting that conflicts with the
// federation has no effect, and a check reports it.
func (f *folding) joinIstio() {
	s := &f.state
	if s.Identity == nil || !f.trust && f.old.Mesh == s.Mesh {
		return
	}
	next := *s.Identity
	next.IstioDomain, next.IstioPEM, next.IstioGateways = "", nil, nil
	if s.Mesh != nil && s.Mesh.Istio != nil {
		if anchors, err := admission.IstioAnchors(s.Mesh.Istio, &next); err == nil {
			next.IstioDomain, next.IstioPEM, next.IstioGateways = mesh.TrustDomain(s.Mesh.Istio.Domain), anchors, s.Mesh.IstioGateways
		}
	}
	if next.IstioDomain != s.Identity.IstioDomain || !bytes.Equal(next.IstioPEM, s.Identity.IstioPEM) ||
		!maps.EqualFunc(next.IstioGateways, s.Identity.IstioGateways, slices.Equal) {
		s.Identity, f.trust = &next, true
	}
	if f.old.hasIstioGateway() != s.hasIstioGateway() {
		f.touchBare()
	}
}

// istioDomain is the trust domain of the Istio sidecars that proxies trust, or empty.
func (s *state) istioDomain() mesh.TrustDomain {
	if s.Identity == nil {
		return ""
	}
	return s.Identity.IstioDomain
}

func (s *state) hasIstioGateway() bool {
	return s.Identity != nil && s.Identity.IstioGateways[string(s.Identity.Self)] != nil
}

// bridged decides [mesh.Backends.Bridged]. Istio's gateway cannot select one pod, which the clients of a headless Service need.
func (s *state) bridged(service *mesh.Service, b *mesh.Backends) map[mesh.WorkloadName]bool {
	if !b.Bare || service.Export == nil || service.Headless || !s.hasIstioGateway() {
		return nil
	}
	out := map[mesh.WorkloadName]bool{}
	for _, w := range b.Instances {
		if admission.IsIstio(w) {
			out[w.Name] = true
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}
