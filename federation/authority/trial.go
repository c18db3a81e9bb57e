package authority

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spiffe/go-spiffe/v2/svid/x509svid"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
)

// checkChain applies the known rules, which name the certificate and the fix, and then has real verifiers judge a workload.
func checkChain(chain crosscert.Chain, n crosscert.Needs, now time.Time) error {
	if err := chain.Check(n, now); err != nil {
		return err
	}
	if err := tryWorkload(chain, mesh.TrustDomain(n.TrustDomains[0]), now); err != nil {
		return hint.Wrap(fmt.Errorf("a trial workload does not verify under %q: %w", chain.Top(), err),
			"use a CA and a profile that add no extension to those of the request")
	}
	return nil
}

// tryWorkload issues a workload certificate below chain, and verifies it with crypto/x509 and go-spiffe.
// A temporary key stands in for the root CA's, so the trial needs no key store and creates no usable certificate.
func tryWorkload(chain crosscert.Chain, td mesh.TrustDomain, now time.Time) error {
	for _, c := range chain {
		if c.NotBefore.After(now) { // the CA's clock is ahead
			now = c.NotBefore
		}
	}
	rootKey, err1 := ca.NewKey()
	key, err2 := ca.NewKey()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	cross := *chain[0]
	cross.PublicKey = rootKey.Public()
	intermediate, err := (&ca.Issuer{Certificate: &cross, Signer: rootKey}).NewIntermediate(td, key.Public(), now)
	if err != nil {
		return err
	}
	workload := ca.Leaf{ID: mesh.WorkloadID(td, "trial", "trial"), Key: key.Public(), Usage: ca.UsageBoth, Life: time.Minute}
	leaf, err := (&ca.Issuer{Certificate: intermediate, Signer: key}).NewLeaf(workload, now)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	above := slices.Concat([]*x509.Certificate{intermediate, &cross}, chain[1:])
	options.Roots.AddCert(above[len(above)-1])
	for _, c := range above[:len(above)-1] {
		options.Intermediates.AddCert(c)
	}
	if _, err := leaf.Verify(options); err != nil {
		return err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	_, err = x509svid.ParseRaw(slices.Concat(leaf.Raw, intermediate.Raw, slices.Concat(crosscert.DER(chain.Presented())...)), keyDER)
	return err
}
