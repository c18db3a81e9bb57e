package admin

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
)

// TrustBundle gives the SPIFFE bundle of a member's trust domain, or of a link's as the document has it.
func (r Trust) TrustBundle(_ context.Context, q *adminpb.TrustBundleRequest) (*adminpb.TrustBundleResponse, error) {
	d := r.Membership().Roster().Current()
	self, ok := r.Membership().Self()
	if d == nil || !ok {
		return nil, membership.Alone()
	}
	td := mesh.TrustDomain(q.GetTrustDomain())
	if td == "" {
		td = mesh.TrustDomainOf(self, d.Federation)
	}
	b, err := d.BundleOf(td)
	if i := slices.IndexFunc(d.Links, func(l document.Link) bool { return l.Bundle.TrustDomain == td }); i >= 0 {
		b, err = &d.Links[i].Bundle, nil
	}
	if err != nil {
		return nil, err
	}
	if q.GetFormat() == "pem" {
		return &adminpb.TrustBundleResponse{Bundle: b.PEM()}, nil
	}
	data, err := b.JWKS()
	return &adminpb.TrustBundleResponse{Bundle: append(data, '\n')}, err
}
