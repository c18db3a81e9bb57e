package identity

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// TestCheckApplication: what is not for the application alone is not given to it.
func TestCheckApplication(t *testing.T) {
	cp := proxytest.NewCA(t)
	verifier := proxytest.Must(anchor.NewVerifier(cp.AnchorPEM, nil))(t)
	chain := func(account, name, unit string) []*x509.Certificate {
		key := proxytest.Must(ca.NewKey())(t)
		return proxytest.Must(anchor.ParseChain(cp.Leaf(ca.Leaf{
			ID: mesh.WorkloadID(proxytest.TrustDomain, "shop", account), Key: key.Public(), CommonName: name, Unit: unit, Usage: ca.UsageBoth, Life: time.Hour,
		})))(t)
	}
	bySPIRE := func() []*x509.Certificate {
		of := chain("reviews", "", "")
		template := *of[0]
		template.RawSubject, template.Subject = nil, pkix.Name{Country: []string{"US"}, Organization: []string{"SPIRE"}}
		of[0] = proxytest.Must(x509.ParseCertificate(proxytest.Must(x509.CreateCertificate(rand.Reader, &template, of[1], template.PublicKey, cp.Intermediate.Signer))(t)))(t)
		return of
	}
	own := &Identity{Chain: chain("reviews", "reviews-v1-1", "sidecar")}
	for _, test := range []struct {
		why   string
		chain []*x509.Certificate
		says  string
	}{
		{"as it should be", chain("reviews", "", ""), ""},
		{"with the subject that SPIRE gives to all", bySPIRE(), ""},
		{"a proxy's, of a control plane that knows no applications", chain("reviews", "reviews-v1-1", "sidecar"), "contains a proxy identity"},
		{"an instance alone", chain("reviews", "reviews-v1-1", ""), "contains a proxy identity"},
		{"another account's", chain("ratings", "", ""), "not for"},
		{"nobody's", nil, "the chain has 0"},
	} {
		if err := checkApplication(own, verifier, test.chain); (err == nil) != (test.says == "") || err != nil && !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v, want %q", test.why, err, test.says)
		}
	}
}
