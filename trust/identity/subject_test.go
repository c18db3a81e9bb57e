package identity_test

import (
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
)

func TestNoProxyChoosesItsCommonName(t *testing.T) {
	c := newCluster(t, "tcp")
	key, unnamed := newKey(t)
	request, err := identity.Request(key)
	must(t, err)
	for _, csr := range [][]byte{request, unnamed} {
		token, err := c.issuer.Mint(reviews)
		must(t, err)
		issued, err := c.issuer.Issue(t.Context(), &workloadpb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret, Csr: csr})
		must(t, err)
		certs, err := anchor.ParseChain(issued.Chain)
		must(t, err)
		if _, got, err := identity.RecordOf(certs[0]); err != nil || got != reviews || certs[0].Subject.CommonName != "isthmus proxy" {
			t.Errorf("subject %s is read as %v (error %v), want %v with the common name of every proxy", certs[0].Subject, got, err, reviews)
		}
	}
}
