package ca

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
)

func TestStrictAndLenientPEMReaders(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	one := block("CERTIFICATE", der)
	for _, c := range []struct {
		why, text       string
		strict, lenient int
	}{
		{"as many as the limit", one + one + "\n", 2, 2},
		{"more than the limit", one + one + one, 0, 3},
		{"nothing", "\n", 0, 0},
		{"a key", block("PRIVATE KEY", nil) + one, 0, 1},
		{"a malformed certificate", block("CERTIFICATE", der[1:]) + one, 0, 1},
		{"a truncated block", one + one[:100], 0, 1},
	} {
		if got, err := ParsePEM([]byte(c.text), 2); len(got) != c.strict || (err == nil) != (c.strict > 0) {
			t.Errorf("%s: ParsePEM returns %d certificates and %v, want %d", c.why, len(got), err, c.strict)
		}
		if got := CertificatesIn([]byte(c.text)); len(got) != c.lenient {
			t.Errorf("%s: CertificatesIn returns %d certificates, want %d", c.why, len(got), c.lenient)
		}
	}
}
