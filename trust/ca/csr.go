package ca

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net/url"
	"slices"
)

// MaxCSR bounds a certificate request before it is decoded, in bytes. RSA 4096 needs about 1.2 kB.
const MaxCSR = 3 << 10

// RequestFor makes the certificate request for a key. It asks for no name: names are the issuer's to give.
func RequestFor(key crypto.Signer) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return der, nil
}

// RequestDelegating is RequestFor for an intermediate with room for one more authority below it: the one thing of a request
// that an issuer of intermediates heeds besides the key. The extension is RFC 5280's basicConstraints, asked for as in RFC 2986.
func RequestDelegating(key crypto.Signer) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		ExtraExtensions: []pkix.Extension{{Id: oidBasicConstraints, Critical: true, Value: oneBelow}},
	}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return der, nil
}

var (
	oidBasicConstraints = asn1.ObjectIdentifier{2, 5, 29, 19}
	// oneBelow is SEQUENCE { cA TRUE, pathLenConstraint 1 }.
	oneBelow = []byte{0x30, 0x06, 0x01, 0x01, 0xff, 0x02, 0x01, 0x01}
)

// AsksToDelegate tells whether a request, which CheckRequest took, is of RequestDelegating.
func AsksToDelegate(der []byte) bool {
	req, err := x509.ParseCertificateRequest(der)
	return err == nil && slices.ContainsFunc(req.Extensions, func(e pkix.Extension) bool {
		return e.Id.Equal(oidBasicConstraints) && bytes.Equal(e.Value, oneBelow)
	})
}

// RequestNamed is RequestFor with the names of l, for an issuer that takes them from the request.
func RequestNamed(key crypto.Signer, l Leaf) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: l.subject(), URIs: []*url.URL{l.uri()}}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request of %s: %w", l.ID, err)
	}
	return der, nil
}

// Names tells whether a request, which CheckRequest took, asks for exactly the names of l: nothing else of it can then reach
// the certificate, whoever signs.
func (l Leaf) Names(der []byte) bool {
	req, err := x509.ParseCertificateRequest(der)
	if err != nil || len(req.Extensions) != 1 || len(req.URIs) != 1 || len(req.DNSNames)+len(req.EmailAddresses)+len(req.IPAddresses) > 0 {
		return false
	}
	subject, err := asn1.Marshal(l.subject().ToRDNSequence())
	return err == nil && bytes.Equal(req.RawSubject, subject) && req.URIs[0].String() == l.ID.String()
}

// Named tells whether a certificate's subject says of a proxy what l does. Without instance and kind there has to be no kind:
// the rest of the subject is the issuer's own.
func (l Leaf) Named(c *x509.Certificate) bool {
	want := l.subject()
	return slices.Equal(c.Subject.OrganizationalUnit, want.OrganizationalUnit) && (l.CommonName == "" || c.Subject.CommonName == l.CommonName && c.Subject.SerialNumber == l.Serial)
}

// CheckRequest returns the key a request proves possession of. Everything else the request asks for (names, CA, usages)
// is ignored: it never reaches a certificate.
func CheckRequest(der []byte) (crypto.PublicKey, error) {
	if len(der) > MaxCSR {
		return nil, fmt.Errorf("certificate request has %d bytes (limit %d)", len(der), MaxCSR)
	}
	req, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	// The kind of key first: verifying with an absurd one would cost more than it is worth.
	if err := CheckKey(req.PublicKey); err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	if err := req.CheckSignature(); err != nil {
		return nil, fmt.Errorf("certificate request does not prove possession of its key: %w", err)
	}
	return req.PublicKey, nil
}

// CheckKey accepts the kinds of key that both Go's and Envoy's verifiers were measured to take in every place of a
// chain: P-256, P-384, and RSA of 2048 to 8192 bits.
func CheckKey(pub crypto.PublicKey) error {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		if k.Curve == elliptic.P256() || k.Curve == elliptic.P384() {
			return nil
		}
		return fmt.Errorf("unsupported key curve %s: use P-256, P-384 or RSA with at least 2048 bits", k.Curve.Params().Name)
	case *rsa.PublicKey:
		if n := k.N.BitLen(); n < 2048 || n > 8192 {
			return fmt.Errorf("unsupported RSA key of %d bits: use 2048 to 8192 bits", n)
		}
		return nil
	}
	return fmt.Errorf("unsupported key type %T: use P-256, P-384 or RSA with at least 2048 bits", pub)
}
