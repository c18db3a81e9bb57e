package anchor

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// MakeOwn makes anchors of a cluster's own intermediates, as PEM to stand after those of Make. Within the cluster everybody
// is then taken for the key that vouches for it, whatever root is above that now: a cluster that was away while the roots
// changed keeps its proxies. Each permits its own cluster alone, as the intermediate does. It has no key identifier: an
// intermediate that delegates has another one under each root, and Envoy refuses an authority that was signed under another.
func MakeOwn(intermediates []*x509.Certificate, now time.Time) ([]byte, error) {
	var out []byte
	for _, c := range intermediates {
		if len(c.PermittedURIDomains) != 1 {
			return nil, fmt.Errorf("create trust anchor for %q: it is not an intermediate CA for exactly one cluster", c.Subject)
		}
		hosts := []mesh.TrustDomain{mesh.TrustDomain(c.PermittedURIDomains[0])}
		of := *c
		of.SubjectKeyId = nil
		der, err := makeOne(&of, hosts, now.Add(ca.RootLife), c.MaxPathLen, now)
		if err != nil {
			return nil, fmt.Errorf("create trust anchor for %q: %w", c.Subject, err)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return out, nil
}

// FitsOwn tells whether anchors made earlier are still those MakeOwn would make, for a year at least. A renewed intermediate
// has the key and the name it had, so they stay.
func FitsOwn(anchorPEM []byte, intermediates []*x509.Certificate, now time.Time) bool {
	certs, err := parse(anchorPEM)
	if err != nil || len(certs) != len(intermediates) {
		return false
	}
	for i, c := range certs {
		of := intermediates[i]
		if !bytes.Equal(c.RawSubject, of.RawSubject) || !bytes.Equal(c.RawSubjectPublicKeyInfo, of.RawSubjectPublicKeyInfo) ||
			c.MaxPathLen != of.MaxPathLen || len(of.PermittedURIDomains) != 1 || c.PermittedURIDomains[0] != of.PermittedURIDomains[0] ||
			now.Before(c.NotBefore) || now.After(c.NotAfter.AddDate(-1, 0, 0)) {
			return false
		}
	}
	return true
}
