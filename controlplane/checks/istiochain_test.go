package checks

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
	"isthmus.dev/isthmus/trust/crosscert"
)

func TestIstioChainNeedsACertificateFromThisIstio(t *testing.T) {
	now := time.Now()
	key := func(seed byte) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))
	}
	const istio, otherIstio, ours = 1, 2, 3
	issue := func(subject, issuer byte, left time.Duration) *x509.Certificate {
		template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: now.Add(left)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key(subject).Public(), key(issuer))
		c, unread := x509.ParseCertificate(der)
		if err := errors.Join(err, unread); err != nil {
			t.Fatal(err)
		}
		return c
	}
	settings := &rule.Mesh{Istio: &istiotrust.Setting{Roots: [][]byte{issue(istio, istio, time.Hour).Raw}}}
	for why, chain := range map[string]*crosscert.Chain{
		"certified": {issue(ours, istio, time.Hour)}, "expired": {issue(ours, istio, -time.Hour)},
		"another CA of the same name": {issue(ours, otherIstio, time.Hour)}, "removed": nil,
	} {
		d := &document.Sealed{Document: &document.Document{Roots: []document.Root{{State: documentpb.Root_ACTIVE, CrossChain: chain}}}}
		if got := IstioChain(settings, d, now); (got[0].Status == health.OK) != (why == "certified") {
			t.Errorf("%s: got %+v", why, got)
		}
	}
}
