package fakes

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"sync"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/spiffebundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
)

// This file is a SPIFFE trust domain of somebody else, for tests: roots like those of a SPIRE server, identities below
// them, and a bundle endpoint of both profiles, by go-spiffe alone.

// Partner is the trust domain. Its methods may be called from any goroutine.
type Partner struct {
	ID spiffeid.TrustDomain

	mu      sync.Mutex // guards what follows
	roots   []root
	signing int // which of them signs
}

type root struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewPartner makes a trust domain with one root.
func NewPartner(name string) (*Partner, error) {
	td, err := spiffeid.TrustDomainFromString(name)
	if err != nil {
		return nil, err
	}
	d := &Partner{ID: td}
	return d, d.Prepare()
}

// Prepare adds a root to the bundle. It signs nothing before Activate.
func (d *Partner) Prepare() error {
	template := &x509.Certificate{
		Subject: pkix.Name{Country: []string{"US"}, Organization: []string{"SPIFFE"}}, URIs: []*url.URL{d.ID.ID().URL()},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert, key, err := sign(template, nil, nil)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.roots = append(d.roots, root{cert, key})
	return nil
}

// Activate has the newest root sign.
func (d *Partner) Activate() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.signing = len(d.roots) - 1
}

// Retire drops all roots but the one that signs.
func (d *Partner) Retire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.roots, d.signing = []root{d.roots[d.signing]}, 0
}

// Roots are those of the bundle.
func (d *Partner) Roots() []*x509.Certificate {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []*x509.Certificate
	for _, r := range d.roots {
		out = append(out, r.cert)
	}
	return out
}

// Bundle is the present one. Like SPIRE's it has sequence 0.
func (d *Partner) Bundle() *spiffebundle.Bundle {
	b := spiffebundle.FromX509Authorities(d.ID, d.Roots())
	b.SetRefreshHint(time.Second)
	b.SetSequenceNumber(0)
	return b
}

// GetBundleForTrustDomain implements spiffebundle.Source.
func (d *Partner) GetBundleForTrustDomain(spiffeid.TrustDomain) (*spiffebundle.Bundle, error) {
	return d.Bundle(), nil
}

// Certificate issues one with these URIs, whatever they say, and DNS names.
func (d *Partner) Certificate(uris []string, dns ...string) (*tls.Certificate, error) {
	d.mu.Lock()
	by := d.roots[d.signing]
	d.mu.Unlock()
	template := &x509.Certificate{
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature, DNSNames: dns,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, text := range uris {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		template.URIs = append(template.URIs, u)
	}
	cert, key, err := sign(template, by.cert, by.key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}, nil
}

// sign makes a certificate that lives for an hour; without a parent it signs itself.
func sign(template, parent *x509.Certificate, by *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if parent == nil {
		parent, by = template, key
	}
	template.SerialNumber, template.NotBefore, template.NotAfter = big.NewInt(time.Now().UnixNano()), time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
	if err != nil {
		return nil, nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return cert, key, err
}
