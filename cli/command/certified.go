package command

import (
	"crypto/x509"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/trust/crosscert"
)

// CertifiedUnder reports whether the chain of a root CA ends with one of some certificates. Every istiod gives its CA the same
// subject, so the expiry time tells them apart.
func CertifiedUnder(root *adminpb.TrustRoot, tops []*x509.Certificate) bool {
	chain := root.GetChain()
	return len(chain) > 0 && slices.ContainsFunc(tops, func(c *x509.Certificate) bool {
		top := chain[len(chain)-1]
		return top.GetSubject() == crosscert.Name(c.Subject) && top.GetNotAfterUnix() == c.NotAfter.Unix()
	})
}
