package crosscert

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/smallstep/pkcs7"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
)

// Limits of the input.
const (
	MaxBytes        = 1 << 20
	maxCertificates = 64
	// maxCertificate is the size of the largest certificate that members accept in a TLS handshake.
	maxCertificate = 16 << 10
	// maxPKCS7 is small because the time to decode BER grows with the square of its nesting.
	maxPKCS7 = 64 << 10
)

// Read returns the certificates in a file: PEM or DER, each as X.509 or PKCS#7. It ignores text between PEM blocks, and blocks of
// other types.
func Read(data []byte) ([]*x509.Certificate, error) {
	certs, err := read(data)
	if err == nil && len(certs) == 0 {
		err = errors.New("it contains no certificate")
	}
	if err == nil {
		err = checkLimits(certs)
	}
	return certs, hint.Wrap(err, "use the certificate that the CA issued and its chain, as PEM, DER or PKCS#7")
}

func read(data []byte) ([]*x509.Certificate, error) {
	if len(data) > MaxBytes {
		return nil, fmt.Errorf("it is larger than %d MiB", MaxBytes>>20)
	}
	text := textfile.Decode(data)
	blocks := bytes.Count(text, []byte("-----BEGIN "))
	if blocks == 0 {
		return readBinary(data)
	}
	var certs []*x509.Certificate
	for i := range blocks {
		block, rest := pem.Decode(text)
		if block == nil { // pem.Decode skips a block that it cannot read
			return nil, errors.New("a PEM block is damaged, truncated or indented, or has lost its line breaks")
		}
		text = rest
		switch block.Type {
		case "CERTIFICATE", "X509 CERTIFICATE", "PKCS7", "PKCS #7 SIGNED DATA", "CMS":
			more, err := readBinary(block.Bytes) // Active Directory labels PKCS#7 as CERTIFICATE
			if err != nil {
				return nil, fmt.Errorf("PEM block %d: %w", i+1, err)
			}
			certs = append(certs, more...)
		}
	}
	return certs, nil
}

// readBinary reads concatenated certificates, or PKCS#7.
func readBinary(der []byte) ([]*x509.Certificate, error) {
	certs, err := x509.ParseCertificates(der)
	if err == nil {
		return certs, nil
	}
	certs, bundleErr := readPKCS7(der)
	if bundleErr != nil {
		return nil, fmt.Errorf("it is neither a certificate (%w) nor PKCS#7 (%w)", err, bundleErr)
	}
	return certs, nil
}

func readPKCS7(der []byte) ([]*x509.Certificate, error) {
	if len(der) > maxPKCS7 {
		return nil, fmt.Errorf("%d bytes, limit %d", len(der), maxPKCS7)
	}
	bundle, err := pkcs7.Parse(der)
	if err != nil {
		return nil, err
	}
	return bundle.Certificates, nil
}

// Parse parses certificates in DER, within the limits of [Read].
func Parse(ders [][]byte) ([]*x509.Certificate, error) {
	if len(ders) > maxCertificates {
		return nil, tooMany(len(ders))
	}
	var certs []*x509.Certificate
	for _, der := range ders {
		if len(der) > maxCertificate {
			return nil, tooLarge(len(der))
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	return certs, nil
}

// DER is the inverse of [Parse].
func DER(certs []*x509.Certificate) (out [][]byte) {
	for _, c := range certs {
		out = append(out, c.Raw)
	}
	return out
}

func checkLimits(certs []*x509.Certificate) error {
	if len(certs) > maxCertificates {
		return tooMany(len(certs))
	}
	for _, c := range certs {
		if len(c.Raw) > maxCertificate {
			return tooLarge(len(c.Raw))
		}
	}
	return nil
}

func tooMany(n int) error { return fmt.Errorf("%d certificates (limit %d)", n, maxCertificates) }

func tooLarge(n int) error {
	return fmt.Errorf("a certificate has %d bytes (limit %d)", n, maxCertificate)
}
