//go:build unix

package store

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"isthmus.dev/isthmus/trust/ca"
)

// MaxCertificates bounds one PEM file.
const MaxCertificates = 16

// WriteKey stores a private key as PKCS#8, PEM (RFC 5958). Of a root CA key in an external store it stores a reference.
func (d *Dir) WriteKey(name string, key crypto.Signer) error {
	text, err := encodeKey(key)
	if err != nil {
		return fmt.Errorf("write key %s: %w", d.Path(name), err)
	}
	return d.Write(name, text)
}

// ReadKey reads what WriteKey wrote.
func (d *Dir) ReadKey(name string) (crypto.Signer, error) {
	data, err := d.Read(name)
	if err != nil {
		return nil, err
	}
	block, rest := pem.Decode(data)
	if block == nil || len(bytes.TrimSpace(rest)) > 0 {
		return nil, fmt.Errorf("read key %s: expected exactly one PEM block", d.Path(name))
	}
	key, err := decodeKey(block)
	if err != nil {
		return nil, fmt.Errorf("read key %s: %w", d.Path(name), err)
	}
	return key, nil
}

// WriteCertificates stores certificates in order, PEM.
func (d *Dir) WriteCertificates(name string, certs []*x509.Certificate) error {
	return d.Write(name, CertificatesPEM(certs))
}

// ReadCertificates reads what WriteCertificates wrote: at least one.
func (d *Dir) ReadCertificates(name string) ([]*x509.Certificate, error) {
	data, err := d.Read(name)
	if err != nil {
		return nil, err
	}
	certs, err := ca.ParsePEM(data, MaxCertificates)
	if err != nil {
		return nil, fmt.Errorf("read certificates %s: %w", d.Path(name), err)
	}
	return certs, nil
}
