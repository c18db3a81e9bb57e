package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

// MakeLink makes a link to a trust domain of others.
func (r Trust) MakeLink(ctx context.Context, q *adminpb.MakeLinkRequest) (*adminpb.Link, error) {
	l := document.Link{
		Name: mesh.ClusterName(q.GetName()), Bundle: bundle.Bundle{TrustDomain: mesh.TrustDomain(q.GetTrustDomain())},
		Endpoint: q.GetEndpoint(), EndpointID: q.GetEndpointId(), Namespaces: q.GetNamespaces(),
	}
	d := r.Membership().Roster().Current()
	if d == nil {
		return nil, membership.Alone()
	}
	if err := document.CheckDomain(l.Bundle.TrustDomain, d.Federation); err != nil {
		return nil, fmt.Errorf("link %q: %w", l.Name, err)
	}
	var err error
	if l.Profile, err = profileOf(q.GetProfile()); err != nil {
		return nil, err
	}
	if l.Profile == documentpb.Link_HTTPS_SPIFFE {
		l.EndpointID = cmp.Or(l.EndpointID, fmt.Sprintf("spiffe://%s/spire/server", l.Bundle.TrustDomain))
	}
	first, err := trustlink.ReadBundle(l.Bundle.TrustDomain, q.GetBundle())
	if err != nil {
		return nil, err
	}
	l.Bundle = *first
	if err := r.Link(ctx, l); err != nil {
		return nil, err
	}
	return r.linkView(l.Name)
}

func profileOf(name string) (document.Profile, error) {
	p, ok := document.Profiles[name]
	if !ok {
		return p, hint.Wrap(fmt.Errorf("unknown profile %q", name), "choose https_spiffe or https_web")
	}
	return p, nil
}

func profileName(p document.Profile) string {
	for name, is := range document.Profiles {
		if is == p {
			return name
		}
	}
	return ""
}

// ListLinks shows the links.
func (r Trust) ListLinks(context.Context, *adminpb.ListLinksRequest) (*adminpb.ListLinksResponse, error) {
	if r.Membership().Roster().Current() == nil {
		return nil, membership.Alone()
	}
	return &adminpb.ListLinksResponse{Links: r.linkViews()}, nil
}

// AcceptLink has a person vouch for a link's roots.
func (r Trust) AcceptLink(ctx context.Context, q *adminpb.AcceptLinkRequest) (*adminpb.Link, error) {
	name := mesh.ClusterName(q.GetName())
	if err := r.AcceptLinkAs(audit.UserFrom(ctx), name); err != nil {
		return nil, err
	}
	return r.linkView(name)
}

// RemoveLink ends a link, and gives it as it was.
func (r Trust) RemoveLink(ctx context.Context, q *adminpb.RemoveLinkRequest) (*adminpb.Link, error) {
	name := mesh.ClusterName(q.GetName())
	was, err := r.linkView(name)
	if gone := r.UnlinkAs(audit.UserFrom(ctx), name); gone != nil { // it says where links can be removed
		return nil, gone
	}
	return was, err
}

// ServeBundle publishes this cluster's bundle, or ends that. What it gives looks like a link: the one that others have to make.
func (r Trust) ServeBundle(ctx context.Context, q *adminpb.ServeBundleRequest) (*adminpb.Link, error) {
	s := trustlink.Serving{Address: q.GetAddress(), Certificate: string(q.GetCertificate()), Key: string(q.GetKey())}
	if s.Address != "" {
		var err error
		if s.Profile, err = profileOf(q.GetProfile()); err != nil {
			return nil, err
		}
	}
	if err := r.Core.ServeBundle(ctx, s); err != nil {
		return nil, err
	}
	d := r.Membership().Roster().Current()
	self, ok := r.Membership().Self()
	if d == nil || !ok {
		return nil, membership.Alone()
	}
	b, err := d.BundleOf(mesh.TrustDomainOf(self, d.Federation))
	if err != nil {
		return nil, err
	}
	hash := b.Hash()
	out := &adminpb.Link{
		Name: string(self), TrustDomain: string(b.TrustDomain), State: string(trustlink.Proposed), Sequence: b.Sequence, Hash: hex.EncodeToString(hash[:]), RefreshedSecondsAgo: -1,
	}
	if slices.ContainsFunc(r.Links(), func(l federation.LinkStatus) bool { return l.State == trustlink.Linked }) {
		out.State = string(trustlink.Linked)
	}
	if s.Address != "" {
		out.Endpoint, out.Profile = "https://"+s.Address, q.GetProfile()
		if s.Profile == documentpb.Link_HTTPS_SPIFFE {
			out.EndpointId = mesh.SPIFFEID{TrustDomain: b.TrustDomain, Path: mesh.PathBundle}.String()
		}
	}
	return out, nil
}

func (r Trust) linkView(name mesh.ClusterName) (*adminpb.Link, error) {
	for _, l := range r.linkViews() {
		if l.Name == string(name) {
			return l, nil
		}
	}
	return nil, document.NoLink(name)
}

func (r Trust) linkViews() []*adminpb.Link {
	var out []*adminpb.Link
	for _, l := range r.Links() {
		hash := l.Bundle.Hash()
		one := &adminpb.Link{
			Name: string(l.Name), TrustDomain: string(l.Bundle.TrustDomain), State: string(l.State), Sequence: l.Bundle.Sequence, Hash: hex.EncodeToString(hash[:]),
			RefreshedSecondsAgo: -1, Endpoint: l.Endpoint, Profile: profileName(l.Profile), EndpointId: l.EndpointID, Namespaces: l.Namespaces,
		}
		if !l.Refreshed.IsZero() {
			one.RefreshedSecondsAgo = max(0, time.Since(l.Refreshed).Seconds())
		}
		if l.Err != nil {
			one.Message, one.Hint = l.Err.Error(), hint.Of(l.Err)
		}
		out = append(out, one)
	}
	return out
}
