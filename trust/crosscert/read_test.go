//go:build integration

package crosscert

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/openssltest"
)

func TestReadAcceptsWhatCAsHandOut(t *testing.T) {
	root := openssltest.NewRoot(t, "root", openssltest.ECDSA)
	issuing, dir := root.NewIntermediate("issuing", openssltest.ECDSA), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "chain.pem"), issuing.Chain, 0o600); err != nil {
		t.Fatal(err)
	}
	openssl := func(in []byte, args string) []byte { return openssltest.Run(t, dir, in, args) }
	der := func(in []byte) []byte { return openssl(in, "x509 -outform DER") }
	replace := func(data []byte, old, with string) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(with)) }
	p7, p7DER := openssl(nil, "crl2pkcs7 -nocrl -certfile chain.pem"), openssl(nil, "crl2pkcs7 -nocrl -certfile chain.pem -outform DER")
	utf16 := []byte{0xff, 0xfe}
	for _, b := range issuing.Chain {
		utf16 = binary.LittleEndian.AppendUint16(utf16, uint16(b))
	}
	for name, data := range map[string][]byte{
		"PEM":                         issuing.Chain,
		"CRLF":                        replace(issuing.Chain, "\n", "\r\n"),
		"UTF-16":                      utf16,
		"text between blocks":         slices.Concat(openssl(issuing.Certificate, "x509 -text"), openssl(root.Certificate, "x509 -text")),
		"a private key between":       slices.Concat(issuing.Certificate, openssl(nil, "genpkey -algorithm ed25519"), root.Certificate),
		"DER":                         slices.Concat(der(issuing.Certificate), der(root.Certificate)),
		"PKCS#7 in PEM":               p7,
		"PKCS#7 in DER":               p7DER,
		"PKCS#7 labelled CERTIFICATE": replace(p7, "PKCS7", "CERTIFICATE"),
	} {
		certs, err := Read(data)
		if err != nil || len(certs) != 2 || certs[0].Subject.CommonName != "issuing" || certs[1].Subject.CommonName != "root" {
			t.Errorf("%s: %d certificates, error %v; want issuing and root", name, len(certs), err)
		}
	}
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"empty":         {nil, "no certificate"},
		"only a key":    {openssl(nil, "genpkey -algorithm ed25519"), "no certificate"},
		"truncated PEM": {issuing.Chain[:len(issuing.Chain)-100], "a PEM block is damaged"},
		"indented":      {slices.Concat([]byte("  "), issuing.Chain), "a PEM block is damaged"},
		"bare base64":   {[]byte(base64.StdEncoding.EncodeToString(p7DER)), "neither a certificate"},
		"truncated DER": {p7DER[:300], "neither a certificate"},
		"too many":      {bytes.Repeat(issuing.Chain, maxCertificates), "limit 64"},
		"too large":     {make([]byte, MaxBytes+1), "larger than 1 MiB"},
	} {
		if _, err := Read(c.data); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %q", name, err, c.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(openssltest.NewRoot(f, "root", openssltest.ECDSA).Certificate)
	f.Add(bytes.Repeat([]byte{0x30, 0x80}, maxPKCS7/2))
	f.Add(bytes.Repeat([]byte("-----BEGIN CMS-----\n-----END CMS-----\n"), MaxBytes/38))
	f.Fuzz(func(t *testing.T, data []byte) {
		if certs, err := Read(data); err == nil && (len(certs) == 0 || len(certs) > maxCertificates) {
			t.Errorf("accepted %d certificates", len(certs))
		}
	})
}
