package crosscert

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

var (
	oidSubjectKeyID     = asn1.ObjectIdentifier{2, 5, 29, 14}
	oidKeyUsage         = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidBasicConstraints = asn1.ObjectIdentifier{2, 5, 29, 19}
	oidNameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidExtKeyUsage      = asn1.ObjectIdentifier{2, 5, 29, 37}
	oidServerAuth       = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	oidClientAuth       = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
)

// CSR returns the request for root's cross-certificate, as PEM. It asks for a CA that is limited to TLS and to the
// federation's SPIFFE IDs.
func CSR(root *x509.Certificate, key crypto.Signer, federation string) ([]byte, error) {
	constraints, err1 := asn1.Marshal(struct{ IsCA bool }{true})
	usage, err2 := asn1.Marshal(asn1.BitString{Bytes: []byte{0x86}, BitLength: 7}) // digitalSignature, keyCertSign, cRLSign
	id, err3 := asn1.Marshal(root.SubjectKeyId)
	names, err4 := asn1.Marshal(onlySPIFFE(federation))
	purposes, err5 := asn1.Marshal([]asn1.ObjectIdentifier{oidServerAuth, oidClientAuth})
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		RawSubject: root.RawSubject,
		ExtraExtensions: []pkix.Extension{
			{Id: oidBasicConstraints, Critical: true, Value: constraints},
			{Id: oidKeyUsage, Critical: true, Value: usage},
			{Id: oidSubjectKeyID, Value: id},
			{Id: oidNameConstraints, Critical: true, Value: names},
			{Id: oidExtKeyUsage, Value: purposes},
		},
	}, key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate request of %q: %w", root.Subject, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// The two ways in which CAs compute a key identifier, if they do not copy it from the request.
const (
	SHA1   = "sha1"   // RFC 5280, section 4.2.1.2, method 1
	SHA256 = "sha256" // RFC 7093, section 2, method 1
)

// KeyID computes the identifier of c's key by a method.
func KeyID(c *x509.Certificate, method string) ([]byte, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	if _, err := asn1.Unmarshal(c.RawSubjectPublicKeyInfo, &info); err != nil {
		return nil, fmt.Errorf("decode the key of %q: %w", c.Subject, err)
	}
	switch method {
	case SHA1:
		sum := sha1.Sum(info.Key.Bytes)
		return sum[:], nil
	case SHA256:
		sum := sha256.Sum256(info.Key.Bytes)
		return sum[:sha1.Size], nil
	}
	return nil, hint.Wrapf(fmt.Errorf("unknown key identifier method %.20q", method), "choose %s or %s", SHA1, SHA256)
}

// KeyIDMethod returns the method that computed c's key identifier, or "" if it is neither.
func KeyIDMethod(c *x509.Certificate) string {
	for _, method := range []string{SHA256, SHA1} {
		if id, err := KeyID(c, method); err == nil && bytes.Equal(id, c.SubjectKeyId) {
			return method
		}
	}
	return ""
}

// FormatKeyID writes a key identifier as OpenSSL and Vault read it.
func FormatKeyID(id []byte) string { return strings.ReplaceAll(fmt.Sprintf("% X", id), " ", ":") }
