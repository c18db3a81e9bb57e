package translate

import (
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Bundle is what applications verify the members by that the anchors permit; ok is false while no root is known. Its
// version is what agents report when every client of the Workload API has it (workloadpb.Secrets).
func Bundle(t *mesh.Trust) (r xds.Resource, ok bool) {
	if len(t.RootCertificates) == 0 {
		return xds.Resource{}, false
	}
	b := &workloadpb.Bundle{Roots: t.RootCertificates}
	for _, m := range t.Members {
		b.TrustDomains = append(b.TrustDomains, string(mesh.TrustDomainOf(m.Name, t.Federation)))
	}
	return resource(string(t.Federation), b), true
}

func (v *view) bundle(out Resources) {
	if r, ok := Bundle(v.trust); ok {
		out[xds.BundleType] = append(out[xds.BundleType], r)
	}
}
