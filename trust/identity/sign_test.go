package identity_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

// lower signs by an authority of its own below the cluster's intermediate.
type lower struct {
	t     *testing.T
	by    *ca.Issuer
	basis identity.Basis
	fails bool
	now   func() time.Time
}

func (l *lower) Sign(_ context.Context, leaf ca.Leaf, request []byte) ([]*x509.Certificate, identity.Basis, error) {
	if l.fails {
		return nil, identity.Basis{}, status.Error(codes.Unavailable, "away")
	}
	if !leaf.Names(request) {
		l.t.Errorf("asked to sign %v by a request with other names", leaf)
	}
	c, err := l.by.NewLeaf(leaf, l.now())
	return append([]*x509.Certificate{c}, l.by.Chain...), l.basis, err
}

// TestSigner: where somebody else signs, a proxy is told which names to ask for; its token stays good until it has a certificate,
// which then is as good as any other, after its end, too.
func TestSigner(t *testing.T) {
	c := newCluster(t, "tcp")
	key, err := ca.NewKey()
	must(t, err)
	above, err := c.root.NewDelegating(td, key.Public(), time.Now())
	must(t, err)
	below, err := ca.NewKey()
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: c.ca.Certificate.Subject, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, PermittedURIDomains: []string{string(td)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, above, below.Public(), key)
	must(t, err)
	cert, err := x509.ParseCertificate(der)
	must(t, err)
	signer := &lower{t: t, now: c.now, by: &ca.Issuer{Certificate: cert, Chain: []*x509.Certificate{cert, above}, Signer: below}, basis: identity.Basis{Root: mesh.RootID{1}, Epoch: 7}}
	c.ca, c.signer = &ca.Issuer{Certificate: above, Chain: []*x509.Certificate{above}, Signer: key}, signer

	token, err := c.issuer.Mint(reviews)
	must(t, err)
	own, csr := newKey(t)
	request := &workloadpb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret, Csr: csr}
	answer, err := c.issue(request, nil)
	must(t, err)
	if len(answer.Chain) > 0 || answer.Names.GetSpiffeId() != "spiffe://west.fed.test/ns/shop/sa/reviews" {
		t.Fatalf("without names in the request: %v", answer)
	}
	request.Csr, err = identity.RequestNamed(own, answer.Names)
	must(t, err)
	signer.fails = true
	if _, err := c.issue(request, nil); status.Code(err) != codes.Unavailable {
		t.Errorf("who signs is away: %v", err)
	}
	signer.fails = false
	answer, err = c.issue(request, nil)
	must(t, err)
	if len(answer.Chain) != 3 || answer.Epoch != 7 || len(c.kept) != 1 || c.kept[0].Basis != signer.basis {
		t.Errorf("got a chain of %d, epoch %d; written down: %+v", len(answer.Chain), answer.Epoch, c.kept)
	}

	c.clock.Store(int64(ca.WorkloadLeafLife + time.Hour))
	if answer, err = c.issue(&workloadpb.IssueRequest{Expired: answer.Chain, Csr: request.Csr}, nil); err != nil || len(answer.Chain) != 3 {
		t.Errorf("after its end: %v, %v", answer, err)
	}
}
