package admin

import (
	"context"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
)

// Roots implements adminrpc.RootCertificationServer.
type Roots struct {
	adminrpc.UnimplementedRootCertificationServer
	Peers *federation.Core
}

// CreateRootCSR returns the request that a corporate CA signs.
func (r Roots) CreateRootCSR(ctx context.Context, q *adminrpc.CreateRootCSRRequest) (*adminrpc.CreateRootCSRResponse, error) {
	csr, id, needs, err := r.Peers.Certifier().CSR(audit.UserFrom(ctx), q.GetRootId())
	if err != nil {
		return nil, err
	}
	return &adminrpc.CreateRootCSRResponse{
		RootId: id.String(), Csr: csr, Subject: needs.Root.Subject.String(), KeyId: crosscert.FormatKeyID(needs.Root.SubjectKeyId),
		PathLength: uint32(needs.Levels),
	}, nil
}

// ImportRootChain publishes the certificate that a corporate CA issued.
func (r Roots) ImportRootChain(ctx context.Context, q *adminrpc.ImportRootChainRequest) (*adminrpc.ImportRootChainResponse, error) {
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
	return &adminrpc.ImportRootChainResponse{
		RootId: done.Root.String(), Issuer: crosscert.Name(done.Chain[0].Issuer), CorporateRoot: done.Chain.Top(),
		NotAfterUnix: done.Chain.FirstToExpire().NotAfter.Unix(), Warnings: done.Warnings,
	}, nil
}

// RemoveRootChains returns the federation to roots that are only self-signed.
func (r Roots) RemoveRootChains(ctx context.Context, q *adminrpc.RemoveRootChainsRequest) (*adminrpc.RemoveRootChainsResponse, error) {
	if !q.GetForce() {
		if err := r.Peers.Certifier().CheckRemoval(ctx); err != nil {
			return nil, err
		}
	}
	return &adminrpc.RemoveRootChainsResponse{}, r.Peers.Certifier().Remove(audit.UserFrom(ctx))
}

// RetryRootRequest has the automatic issuer try again.
func (r Roots) RetryRootRequest(ctx context.Context, _ *adminrpc.RetryRootRequestRequest) (*adminrpc.RetryRootRequestResponse, error) {
	issuer, _ := r.Peers.Certifier().Automatic()
	repeated, err := r.Peers.Certifier().Retry(audit.UserFrom(ctx))
	return &adminrpc.RetryRootRequestResponse{Issuer: issuer, Repeated: repeated}, err
}

// DescribeRetiredRoot returns what remains of a root CA that a rotation on this cluster has just retired.
func (r Roots) DescribeRetiredRoot(_ context.Context,
	q *adminrpc.DescribeRetiredRootRequest) (*adminrpc.DescribeRetiredRootResponse, error) {
	out := &adminrpc.DescribeRetiredRootResponse{KeyLocation: r.Peers.Membership().RetiredKeyLocation(q.GetRootId())}
	for _, c := range r.Peers.Certifier().Issued(q.GetRootId()) {
		one := &adminrpc.IssuedCertificate{Issuer: c.Issuer, Serial: c.Serial, NotAfterUnix: c.NotAfter.Unix()}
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
