//go:build integration

package authority

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// dayIssuer issues certificates for a day. It does not return its own certificate.
type dayIssuer struct {
	name   string
	hangs  atomic.Bool
	issued atomic.Int32
}

func (i *dayIssuer) String() string { return i.name }

func (i *dayIssuer) Issue(ctx context.Context, r crosscert.Request) ([]byte, error) {
	if i.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	block, _ := pem.Decode(r.CSR)
	csr, err1 := x509.ParseCertificateRequest(block.Bytes)
	key, err2 := ca.NewKey()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		RawSubject: csr.RawSubject, ExtraExtensions: csr.Extensions, NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour),
	}, &x509.Certificate{Subject: pkix.Name{CommonName: i.name}}, csr.PublicKey, key)
	i.issued.Add(1)
	return store.CertificatesPEM([]*x509.Certificate{{Raw: der}}), err
}

func TestIssuerCertifiesAndRenewsRoots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, issuer := newCertified(t), &dayIssuer{name: "first"}
		start := func(issuer *dayIssuer) (stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			c.certifier = &Certifier{Membership: c.Membership, Records: c.Records, Issuer: issuer, Log: c.certifier.Log}
			go func() { _ = c.certifier.Run(ctx) }()
			return func() { cancel(); synctest.Wait() }
		}
		after := func(d time.Duration, issued int32, failure string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			_, err := c.certifier.Automatic()
			got := issuer.issued.Load()
			if got != issued || (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
				t.Fatalf("%d certificates and error %v, want %d and %q", got, err, issued, failure)
			}
		}
		stop := start(issuer)
		after(0, 1, "")
		stop()
		stop = start(issuer) // a restart requests nothing
		after(15*time.Hour, 1, "")
		after(2*time.Hour, 2, "")

		issuer.hangs.Store(true)
		c.rotate(rotation.Rotation{})
		synctest.Wait()
		began := time.Now()
		must(t, c.Membership.Authority().Move(t.Context(), "east", nil))
		if time.Since(began) > 0 {
			t.Error("a change of the document waited for the issuer")
		}
		after(48*time.Hour, 2, "deadline exceeded")
		if c.workload(); !c.waits() { // the mesh accepts a chain whose cross-certificate has expired
			t.Error("the rotation does not wait for the issuer")
		}
		issuer.hangs.Store(false)
		after(10*time.Minute, 4, "")
		if c.waits() {
			t.Error("the rotation still waits")
		}
		c.finish()
		stop()

		issuer = &dayIssuer{name: "second"}
		defer start(issuer)()
		after(0, 1, "")
		if got := c.workload()[2].Issuer.CommonName; got != "second" {
			t.Errorf("workloads present a certificate from %q, want second", got)
		}
	})
}
