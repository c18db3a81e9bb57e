package identity_test

import (
	"context"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
)

func TestOnlyOldProxiesGetTheirNameAsCommonName(t *testing.T) {
	c := newCluster(t, "tcp")
	key, oldRequest := newKey(t)
	request, err := identity.Request(key)
	must(t, err)
	strict := identity.New(identity.Config{
		CA: c.authority, Trust: func() *mesh.Trust { return c.trust }, RejectOldProxies: true,
		Keep: func(context.Context, identity.Issued) error { return nil },
	})
	issue := func(by *identity.Issuer, csr []byte) (*pb.IssueResponse, error) {
		token, err := by.Mint(reviews)
		must(t, err)
		return by.Issue(t.Context(), &pb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret, Csr: csr})
	}
	leaf := func(chain [][]byte, commonName string) *x509.Certificate {
		t.Helper()
		certs, err := anchor.ParseChain(chain)
		must(t, err)
		if _, got, err := identity.RecordOf(certs[0]); err != nil || got != reviews || certs[0].Subject.CommonName != commonName {
			t.Errorf("subject %s is read as %v (error %v), want %v with the common name %q", certs[0].Subject, got, err, reviews, commonName)
		}
		return certs[0]
	}
	old, err := issue(c.issuer, oldRequest)
	must(t, err)
	leaf(old.Chain, "reviews-1")
	if _, err := issue(strict, oldRequest); status.Code(err) != codes.PermissionDenied {
		t.Errorf("with RejectOldProxies, an old proxy gets the error %v", err)
	}

	issued, err := issue(strict, request)
	must(t, err)
	leaf(issued.Chain, "isthmus proxy")
	rollback := leaf(issued.RollbackChain, "reviews-1")
	if rollback.NotAfter.After(time.Now()) || !slices.Equal(rollback.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}) {
		t.Errorf("the certificate for a rollback is valid until %s for %v", rollback.NotAfter, rollback.ExtKeyUsage)
	}
	renewed, err := c.issue(&pb.IssueRequest{Expired: issued.RollbackChain, Csr: oldRequest}, nil)
	must(t, err)
	leaf(renewed.Chain, "reviews-1")
}
