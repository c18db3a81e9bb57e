package credential

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

var now = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

func certificate(t testing.TB, key crypto.Signer, change func(*x509.Certificate)) []byte {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour), DNSNames: []string{"a.com"}}
	if change != nil {
		change(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func ecKey(t testing.TB) (*ecdsa.PrivateKey, []byte) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}

// TestCheck: whatever Envoy or clients would refuse is refused, with what to do.
func TestCheck(t *testing.T) {
	key, keyPEM := ecKey(t)
	_, otherPEM := ecKey(t)
	small, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	edDER, err := x509.MarshalPKCS8PrivateKey(ed)
	if err != nil {
		t.Fatal(err)
	}
	good := certificate(t, key, nil)
	for _, test := range []struct {
		why   string
		files Files
		says  string // empty: it is taken
	}{
		{"a certificate", Files{Chain: good, Key: keyPEM}, ""},
		{"text around it, as openssl writes it", Files{Chain: append([]byte("subject=CN = x\n"), good...), Key: append([]byte("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"), keyPEM...)}, ""},
		{"with authorities", Files{good, keyPEM, certificate(t, key, func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true })}, ""},
		{"garbage", Files{Chain: []byte("garbage"), Key: keyPEM}, "BEGIN CERTIFICATE"},
		{"a damaged certificate", Files{Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("x")}), Key: keyPEM}, "cannot be read"},
		{"swapped", Files{Chain: keyPEM, Key: good}, "swapped"},
		{"no key", Files{Chain: good}, "no PEM private key"},
		{"an encrypted key", Files{Chain: good, Key: pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")})}, "openssl pkey"},
		{"another's key", Files{Chain: good, Key: otherPEM}, "does not match the certificate"},
		{"RSA with 1,024 bits", Files{Chain: certificate(t, small, nil), Key: pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(small)})}, "1024 bits"},
		{"Ed25519", Files{Chain: certificate(t, ed, nil), Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: edDER})}, "not widely supported"},
		{"expired", Files{Chain: certificate(t, key, func(c *x509.Certificate) { c.NotAfter = now }), Key: keyPEM}, "expired on 2026-06-01"},
		{"not valid yet", Files{Chain: certificate(t, key, func(c *x509.Certificate) { c.NotBefore = now.Add(time.Minute) }), Key: keyPEM}, "not valid before"},
		{"names no host", Files{Chain: certificate(t, key, func(c *x509.Certificate) { c.DNSNames = nil }), Key: keyPEM}, "subjectAltName"},
		{"authorities that are none", Files{good, keyPEM, good}, "not a CA certificate"},
		{"too large", Files{Chain: make([]byte, maxPEM+1), Key: keyPEM}, "larger than"},
	} {
		c, err := Check(mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: "c"}, test.files, now)
		text := ""
		if err != nil {
			text = err.Error() + " (" + hint.Of(err) + ")"
		}
		if (test.says == "") != (err == nil) || !strings.Contains(text, test.says) || err != nil && hint.Of(err) == "" {
			t.Errorf("%s: %q, want %q", test.why, text, test.says)
		}
		if err == nil && (len(c.Hosts) != 1 || Fingerprint(c) == "" || (len(c.CA) > 0) != (len(test.files.CA) > 0)) {
			t.Errorf("%s: %+v", test.why, c.Name)
		}
	}
}

// TestStore: what is kept is there after a restart, in files that nobody else can read; a damaged one costs no other.
func TestStore(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "credentials")
	open := func() *Store {
		dir, err := store.Open(folder)
		if err != nil {
			t.Fatal(err)
		}
		return Open(dir)
	}
	key, keyPEM := ecKey(t)
	s := open()
	for _, name := range []string{"a", "b.c"} {
		c, err := Check(mesh.CredentialName{Namespace: "ns", Name: name}, Files{Chain: certificate(t, key, nil), Key: keyPEM}, now)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Put(c); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := open().Load(); err != nil || len(all) != 2 || all[1].Name.Name != "b.c" {
		t.Fatalf("loaded %d, %v", len(all), err)
	}
	path := filepath.Join(folder, "ns_a.json")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v", info, err)
	}
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if all, err := open().Load(); err == nil || len(all) != 1 {
		t.Errorf("with a damaged one: %d, %v", len(all), err)
	}
	if known, err := s.Delete(mesh.CredentialName{Namespace: "ns", Name: "a"}); !known || err != nil {
		t.Errorf("delete: %v, %v", known, err)
	}
	if known, _ := s.Delete(mesh.CredentialName{Namespace: "ns", Name: "a"}); known {
		t.Error("it was deleted twice")
	}
}

// FuzzCheck: no file makes the control plane fall over.
func FuzzCheck(f *testing.F) {
	key, keyPEM := ecKey(f)
	good := certificate(f, key, nil)
	f.Add(good, keyPEM, good)
	f.Add(append(good, make([]byte, maxPEM-len(good))...), keyPEM, []byte(nil))
	f.Fuzz(func(t *testing.T, chain, key, ca []byte) {
		if c, err := Check(mesh.CredentialName{Namespace: "ns", Name: "c"}, Files{chain, key, ca}, now); err == nil && Fingerprint(c) == "" {
			t.Error("what was taken cannot be used")
		}
	})
}
