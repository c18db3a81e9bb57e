package webhook

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"time"

	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// life of the certificate that the API server is shown. Another one is made after half of it.
const life = 365 * 24 * time.Hour

// pairFile has the certificate and its key, PEM: in one file, so that of replicas that start together one writes both.
const pairFile = "webhook.pem"

// Certificate is that of a webhook at a DNS name: the one that is kept, or a new one. It signs itself. None of the mesh's could be shown,
// for those have no DNS names.
func Certificate(dir *store.Dir, host string, now time.Time) (*tls.Certificate, error) {
	kept, err := dir.Read(pairFile)
	if err == nil {
		c, err := tls.X509KeyPair(kept, kept)
		if err == nil && c.Leaf.VerifyHostname(host) == nil && !due(&c, now) {
			return &c, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	made, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "isthmus webhook"}, DNSNames: []string{host}, NotBefore: now.Add(-ca.Backdate), NotAfter: now.Add(life),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, made.Public(), made)
	if err != nil {
		return nil, fmt.Errorf("create the webhook certificate: %w", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(made)
	if err != nil {
		return nil, err
	}
	pair := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := dir.Write(pairFile, pair); err != nil {
		return nil, err
	}
	c, err := tls.X509KeyPair(pair, pair)
	return &c, err
}

func due(c *tls.Certificate, now time.Time) bool { return !now.Before(c.Leaf.NotAfter.Add(-life / 2)) }
