package checks

import (
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
)

// IstioChain reports whether our workloads' chains lead to one of the roots in trustIstio. It only warns, because Istio's
// meshConfig can list our root CA instead; the CLI reads that, and decides. m and d may be nil.
func IstioChain(m *rule.Mesh, d *document.Sealed, now time.Time) []health.Check {
	if m == nil || m.Istio == nil || d == nil {
		return nil
	}
	check := health.Check{ID: "istio-chain", Status: health.OK, Message: "Istio's root CA has certified ours"}
	for _, root := range d.Roots {
		// A published root waits for its certificate before it signs. One of another CA would break the next step of a rotation.
		inUse := root.State == documentpb.Root_ACTIVE || root.State == documentpb.Root_PUBLISHED && root.Cross() != nil
		if inUse && !root.Cross().LeadsTo(m.Istio.Certificates(), now) {
			check.Status = health.Warn
			check.Message = "our root CA has no valid certificate from Istio's, so Istio's proxies reject ours unless caCertificates lists it"
			check.Hint = "run isthmus trust root certify; a federation has one such certificate, so move clusters with separate Istio CAs in turn"
		}
	}
	return []health.Check{check}
}
