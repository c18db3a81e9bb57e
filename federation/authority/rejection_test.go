//go:build integration

package authority

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/store"
)

// scriptedIssuer responds with a function that a test can replace, and notes the requested lifetimes.
type scriptedIssuer struct {
	mu        sync.Mutex
	respond   func(context.Context, crosscert.Request) ([]byte, error)
	lifetimes []time.Duration
}

func (*scriptedIssuer) String() string { return "scripted" }

func (i *scriptedIssuer) Issue(ctx context.Context, r crosscert.Request) ([]byte, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.lifetimes = append(i.lifetimes, r.Lifetime)
	return i.respond(ctx, r)
}

// issueWithoutLevels issues a CA certificate with path length 0.
func issueWithoutLevels(_ context.Context, r crosscert.Request) ([]byte, error) {
	block, _ := pem.Decode(r.CSR)
	csr, err1 := x509.ParseCertificateRequest(block.Bytes)
	key, err2 := ca.NewKey()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(0xabc), RawSubject: csr.RawSubject, SubjectKeyId: r.KeyID, KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, NotBefore: time.Now(), NotAfter: time.Now().Add(r.Lifetime),
	}, &x509.Certificate{Subject: pkix.Name{CommonName: "tight"}}, csr.PublicKey, key)
	return store.CertificatesPEM([]*x509.Certificate{{Raw: der}}), err
}

func TestRejectedRequestWaitsForAChange(t *testing.T) {
	const day = 24 * time.Hour
	for name, row := range map[string]struct {
		respond      func(context.Context, crosscert.Request) ([]byte, error)
		want         string // in the error or its hint
		certificates int    // to revoke, after a usable one has been issued
	}{
		"unusable": {issueWithoutLevels, "serial number 0a:bc", 4},
		"denied": {func(context.Context, crosscert.Request) ([]byte, error) {
			return nil, crosscert.Rejection{Err: errors.New("denied by policy")}
		}, "denied by policy", 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, issuer, stop := newCertified(t), &scriptedIssuer{respond: row.respond}, func() {}
				defer func() { stop() }()
				restart := func(lifetime time.Duration) {
					stop()
					ctx, cancel := context.WithCancel(t.Context())
					certifier := &Certifier{Membership: c.Membership, Records: c.Records, Issuer: issuer, Lifetime: lifetime, Log: c.certifier.Log}
					go func() { _ = certifier.Run(ctx) }()
					c.certifier, stop = certifier, func() { cancel(); synctest.Wait() }
				}
				waits := func(requests int, lifetime time.Duration) {
					t.Helper()
					time.Sleep(3 * day)
					synctest.Wait()
					if len(issuer.lifetimes) != requests || issuer.lifetimes[requests-1] != lifetime {
						t.Fatalf("requests for %v, want %d, the last for %s", issuer.lifetimes, requests, lifetime)
					}
					_, err := c.certifier.Automatic()
					if err == nil || !strings.Contains(err.Error()+hint.Of(err), row.want) || !strings.Contains(err.Error(), "trust root retry") {
						t.Fatalf("error %v with the hint %q, want %q and the command", err, hint.Of(err), row.want)
					}
				}
				retry := func(want bool) {
					t.Helper()
					if repeated, err := c.certifier.Retry(audit.User{}); err != nil || repeated != want {
						t.Fatalf("Retry returned %v, %v; want %v", repeated, err, want)
					}
					synctest.Wait()
				}
				restart(0)
				waits(1, 365*day)
				restart(0)
				waits(1, 365*day)
				retry(true)
				waits(2, 365*day)
				restart(90 * day)
				waits(3, 90*day)

				issuer.respond = (&dayIssuer{name: "repaired"}).Issue
				retry(true)
				retry(false)
				root := c.document().Roots[0]
				if got := c.certifier.Issued(root.ID.String()); len(root.Cross()) == 0 || len(got) != row.certificates {
					t.Errorf("the root has %d certificates, and %v were issued; want %d", len(root.Cross()), got, row.certificates)
				}
			})
		})
	}
}
