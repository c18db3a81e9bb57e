package adminapi

import (
	"context"
	"fmt"
	"slices"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/crosscert"
	"isthmus.dev/isthmus/internal/rpc/rootadmin"
	"isthmus.dev/isthmus/mesh"
)

// Roots implements rootadmin.RootCertificationServer.
type Roots struct {
	rootadmin.UnimplementedRootCertificationServer
	Peers *peers.Core
}

// CreateRootCSR returns the request that a corporate CA signs.
func (r Roots) CreateRootCSR(ctx context.Context, q *rootadmin.CreateRootCSRRequest) (*rootadmin.CreateRootCSRResponse, error) {
	csr, id, needs, err := r.Peers.Certifier().CSR(audit.UserFrom(ctx), q.GetRootId())
	if err != nil {
		return nil, err
	}
	return &rootadmin.CreateRootCSRResponse{
		RootId: id.String(), Csr: csr, Subject: needs.Root.Subject.String(), KeyId: crosscert.FormatKeyID(needs.Root.SubjectKeyId),
		PathLength: uint32(needs.Levels),
	}, nil
}

// ImportRootChain publishes the certificate that a corporate CA issued.
func (r Roots) ImportRootChain(ctx context.Context, q *rootadmin.ImportRootChainRequest) (*rootadmin.ImportRootChainResponse, error) {
	certs, err := crosscert.Parse(q.GetCertificates())
	if err != nil {
		return nil, fmt.Errorf("import the root CA's certificate: %w", err)
	}
	if !q.GetForce() {
		if err := r.Peers.Certifier().CheckImport(ctx, certs); err != nil {
			return nil, err
		}
	}
	done, err := r.Peers.Certifier().Import(audit.UserFrom(ctx), certs)
	if err != nil {
		return nil, err
	}
	return &rootadmin.ImportRootChainResponse{
		RootId: done.Root.String(), Issuer: crosscert.Name(done.Chain[0].Issuer), CorporateRoot: done.Chain.Top(),
		NotAfterUnix: done.Chain.FirstToExpire().NotAfter.Unix(), Warnings: done.Warnings,
	}, nil
}

// RemoveRootChains returns the federation to roots that are only self-signed.
func (r Roots) RemoveRootChains(ctx context.Context, q *rootadmin.RemoveRootChainsRequest) (*rootadmin.RemoveRootChainsResponse, error) {
	if !q.GetForce() {
		if err := r.Peers.Certifier().CheckRemoval(ctx); err != nil {
			return nil, err
		}
	}
	return &rootadmin.RemoveRootChainsResponse{}, r.Peers.Certifier().Remove(audit.UserFrom(ctx))
}

// RetryRootRequest has the automatic issuer try again.
func (r Roots) RetryRootRequest(ctx context.Context, _ *rootadmin.RetryRootRequestRequest) (*rootadmin.RetryRootRequestResponse, error) {
	issuer, _ := r.Peers.Certifier().Automatic()
	repeated, err := r.Peers.Certifier().Retry(audit.UserFrom(ctx))
	return &rootadmin.RetryRootRequestResponse{Issuer: issuer, Repeated: repeated}, err
}

// DescribeRetiredRoot returns what remains of a root CA that a rotation on this cluster has just retired.
func (r Roots) DescribeRetiredRoot(_ context.Context,
	q *rootadmin.DescribeRetiredRootRequest) (*rootadmin.DescribeRetiredRootResponse, error) {
	out := &rootadmin.DescribeRetiredRootResponse{KeyLocation: r.Peers.Membership().RetiredKeyLocation(q.GetRootId())}
	for _, c := range r.Peers.Certifier().Issued(q.GetRootId()) {
		one := &rootadmin.IssuedCertificate{Issuer: c.Issuer, Serial: c.Serial, NotAfterUnix: c.NotAfter.Unix()}
		out.Certificates = append(out.Certificates, one)
	}
	return out, nil
}

// describeCAs adds issuers, key locations and expiry times to a status, which lists the roots of d in order.
func (r Trust) describeCAs(d *document.Sealed, out *adminpb.TrustStatusResponse) {
	m := r.Membership()
	for i, root := range d.Roots {
		out.Roots[i].KeyLocation = m.RootKeyLocation(root.ID)
		if err := m.RootKeyFailure(root.ID); err != nil {
			out.Roots[i].KeyError = err.Error()
			out.Alarms = append(out.Alarms, &adminpb.TrustAlarm{Code: "root-key", Message: err.Error(), Hint: "isthmus check tests the key again"})
		}
		for _, c := range root.Cross() {
			out.Roots[i].Chain = append(out.Roots[i].Chain, &adminpb.TrustCertificate{
				Subject: crosscert.Name(c.Subject), Issuer: crosscert.Name(c.Issuer), NotAfterUnix: c.NotAfter.Unix(),
			})
		}
	}
	self, _ := m.Self()
	others := r.Telling()
	for _, c := range out.Clusters {
		if issuer := m.Issuer(); issuer != nil && c.Name == string(self) {
			c.IntermediateNotAfterUnix = issuer.Certificate.NotAfter.Unix()
		} else if pulse := others[mesh.ClusterName(c.Name)].Pulse; pulse != nil {
			c.IntermediateNotAfterUnix = unix(pulse.IntermediateEnds)
		}
	}
	var failure error
	if out.Issuer, failure = r.Certifier().Automatic(); failure != nil {
		out.IssuerError = failure.Error()
	}
	needsCertificate := func(w *adminpb.TrustWaiting) bool { return w.GetReason() == crosscert.WaitReason }
	if m.IsAuthority() && out.Issuer == "" && slices.ContainsFunc(out.GetGate().GetWaitingFor(), needsCertificate) {
		out.Rotation.Paused = true // only a user can continue it
	}
}
