package xdsproxy

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds/xdsname"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// selfSigned returns a certificate for a name and its key, as PEM. A nil key means a new one on P-256.
func selfSigned(t *testing.T, name string, key crypto.Signer) (certPEM, keyPEM []byte) {
	if key == nil {
		key = proxytest.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxytest.Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: proxytest.Must(x509.MarshalPKCS8PrivateKey(key))(t)})
}

// mount replaces the files in dir as the kubelet does: by switching the link ..data.
func mount(t *testing.T, dir string, files map[string][]byte) {
	check(t, os.MkdirAll(dir, 0o700))
	version := proxytest.Must(os.MkdirTemp(dir, "..version"))(t)
	for name, data := range files {
		check(t, os.WriteFile(filepath.Join(version, name), data, 0o600))
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !os.IsExist(err) {
			check(t, err)
		}
	}
	check(t, os.Symlink(filepath.Base(version), filepath.Join(dir, "..next")))
	check(t, os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data")))
}

func TestReadFileSecret(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "etc/certs")
	cert, key := selfSigned(t, "a", nil)
	edCert, edKey := selfSigned(t, "b", ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	mount(t, dir, map[string][]byte{
		"cert": cert, "key": key, "both": slices.Concat([]byte("a comment\n"), key, cert), "ed": slices.Concat(edCert, edKey),
		"text": []byte("a comment"), "large": make([]byte, maxCertFile+1),
	})
	check(t, os.WriteFile(filepath.Join(root, "etc/outside"), cert, 0o600))
	check(t, os.Symlink("../outside", filepath.Join(dir, "relative")))
	check(t, os.Symlink(filepath.Join(root, "etc/outside"), filepath.Join(dir, "absolute")))
	check(t, syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600))
	for _, c := range []struct{ cert, key, failure string }{
		{"cert", "", ""}, {"both", "", ""}, {"cert", "key", ""}, {"both", "both", ""},
		{"missing", "", "no such file"}, {"text", "", "no valid PEM"}, {"large", "", "exceeds the limit"}, {"fifo", "", "not a regular file"},
		{"../outside", "", "is not below"}, {"cert", "../outside", "is not below"}, {"relative", "", "escapes"}, {"absolute", "", "escapes"},
		{"cert", "ed", "does not match"}, {"ed", "ed", "must be RSA"},
	} {
		name := xdsname.CASecret("/etc/certs/" + c.cert)
		if c.key != "" {
			name = xdsname.KeyPairSecret("/etc/certs/"+c.cert, "/etc/certs/"+c.key)
		}
		r, err := readFileSecret(root, name)
		if (err != nil) != (c.failure != "") || err != nil && !strings.Contains(err.Error(), c.failure) {
			t.Errorf("%s: got error %v, want %q", name, err, c.failure)
		}
		if body := r.Body.GetValue(); err == nil && (!bytes.Contains(body, cert) || bytes.Contains(body, []byte("a comment")) || bytes.Contains(body, key) != (c.key != "")) {
			t.Errorf("%s: unexpected content %q", name, body)
		}
	}
}
