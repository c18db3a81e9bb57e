package bundle_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/spiffebundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/bundle"
)

const td = "partner.example.org"

// root makes an authority that some other program has made.
func root(t testing.TB, change func(*x509.Certificate), curve elliptic.Curve) *x509.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{Country: []string{"US"}, Organization: []string{"SPIFFE"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if change != nil {
		change(template)
	}
	return signed(t, template, key)
}

func signed(t testing.TB, template *x509.Certificate, key crypto.Signer) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// large makes a root larger by n bytes.
func large(n int) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 1}, Value: make([]byte, n)}}
	}
}

func encode(t testing.TB, roots ...*x509.Certificate) []byte {
	t.Helper()
	data, err := (&bundle.Bundle{TrustDomain: td, Roots: roots, Sequence: 7, Refresh: time.Minute}).JWKS()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestJWKS: what is written is what go-spiffe reads, and what Parse reads.
func TestJWKS(t *testing.T) {
	a, b := root(t, nil, elliptic.P256()), root(t, nil, elliptic.P384())
	data := encode(t, a, b)
	theirs, err := spiffebundle.Parse(spiffeid.RequireTrustDomainFromString(td), data)
	if err != nil {
		t.Fatal(err)
	}
	seq, _ := theirs.SequenceNumber()
	refresh, _ := theirs.RefreshHint()
	if !theirs.HasX509Authority(a) || !theirs.HasX509Authority(b) || len(theirs.JWTAuthorities()) != 0 || seq != 7 || refresh != time.Minute {
		t.Errorf("go-spiffe reads sequence %d, refresh hint %v of %s", seq, refresh, data)
	}
	ours, err := bundle.Parse(td, data)
	if err != nil {
		t.Fatal(err)
	}
	if len(ours.Roots) != 2 || ours.Sequence != 7 || ours.Refresh != time.Minute {
		t.Errorf("Parse reads %d roots, sequence %d, refresh hint %v; want 2, 7 and 1m", len(ours.Roots), ours.Sequence, ours.Refresh)
	}
	again, err := bundle.Parse(td, ours.PEM())
	if err != nil {
		t.Fatal(err)
	}
	if slices.Reverse(again.Roots); again.Hash() != ours.Hash() {
		t.Error("the same roots in another order, as PEM, have another hash")
	}
	if one := bundle.Hash(ours.Roots[:1]); one == ours.Hash() {
		t.Error("a root less has the same hash")
	}
}

func TestParse(t *testing.T) {
	good := root(t, nil, elliptic.P256())
	keys := func(edit func(key map[string]any)) []byte {
		var doc map[string]any
		if err := json.Unmarshal(encode(t, good), &doc); err != nil {
			t.Fatal(err)
		}
		edit(doc["keys"].([]any)[0].(map[string]any))
		data, err := json.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	many := func(n int) (out []*x509.Certificate) {
		for range n {
			out = append(out, root(t, nil, elliptic.P256()))
		}
		return out
	}
	named := func(name string) *x509.Certificate {
		return root(t, func(c *x509.Certificate) { c.Subject = pkix.Name{CommonName: name} }, elliptic.P256())
	}
	leaf := root(t, func(c *x509.Certificate) { c.IsCA, c.KeyUsage = false, x509.KeyUsageDigitalSignature }, elliptic.P256())
	for _, test := range []struct {
		why  string
		data []byte
		err  string // empty: it is taken
	}{
		{"a SPIRE server's", encode(t, good), ""},
		{"as many roots as there may be", encode(t, many(bundle.MaxRoots)...), ""},
		{"one too many", encode(t, many(bundle.MaxRoots+1)...), "5 roots (limit 4)"},
		{"too many as PEM", (&bundle.Bundle{Roots: many(bundle.MaxRoots + 1)}).PEM(), "more than 4 certificates"},
		{"no keys", []byte(`{"keys":[]}`), "no X.509 root CA"},
		{"keys that are null", []byte(`{"keys":null}`), "no authorities"},
		{"a key that is null", []byte(`{"keys":[null]}`), "no X.509 root CA"},
		{"a certificate that is null", []byte(`{"keys":[{"use":"x509-svid","kty":"EC","x5c":[null]}]}`), "JWKS"},
		{"keys are missing", []byte(`{}`), "no authorities"},
		{"only a key for JWTs", keys(func(k map[string]any) { k["use"], k["kid"] = "jwt-svid", "a"; delete(k, "x5c") }), "no X.509 root CA"},
		{"two certificates of one key", keys(func(k map[string]any) { k["x5c"] = append(k["x5c"].([]any), k["x5c"].([]any)[0]) }), "single certificate"},
		{"no certificate", keys(func(k map[string]any) { delete(k, "x5c") }), "single certificate"},
		{"a leaf", encode(t, leaf), "not a CA certificate"},
		{"an authority that may not sign certificates", encode(t, root(t, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageCRLSign }, elliptic.P256())), "not a CA certificate"},
		{"a key that Envoy does not take", encode(t, root(t, nil, elliptic.P521())), "P-521"},
		{"a certificate that is a burden to documents", encode(t, root(t, large(9000), elliptic.P256())), "limit 8192"},
		{"a name that fills handshakes", encode(t, named(strings.Repeat("x", 500))), "limit 512"},
		{"a key ID that does", encode(t, root(t, func(c *x509.Certificate) { c.SubjectKeyId = make([]byte, 500) }, elliptic.P256())), "limit 512"},
		{"letters of any language", encode(t, named("Østre Bank 東京")), ""},
		{"a name for which Envoy takes no anchor at all", encode(t, named("x\uffff")), "unprintable characters"},
		{"a name that ends early for some", encode(t, named("x\x00y")), "unprintable characters"},
		{"10 MB", bytes.Repeat([]byte(" "), 10<<20), "more than 262144 bytes"},
		{"a web page", []byte("<html>Not found</html>"), "JWKS"},
		{"nothing", nil, "JWKS"},
		{"a private key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("x")}), "other than PEM blocks"},
		{"PEM with junk behind it", append((&bundle.Bundle{Roots: []*x509.Certificate{good}}).PEM(), "junk"...), "other than PEM blocks"},
		{"one key twice", bytes.Repeat((&bundle.Bundle{Roots: []*x509.Certificate{good}}).PEM(), 2), "appears twice"},
	} {
		b, err := bundle.Parse(td, test.data)
		switch {
		case test.err == "" && err != nil:
			t.Errorf("%s: %v, want it taken", test.why, err)
		case test.err != "" && (err == nil || !strings.Contains(err.Error(), test.err)):
			t.Errorf("%s: got %v, %v; want an error with %q", test.why, b, err, test.err)
		case err != nil && (hint.Of(err) == "" || hint.CodeOf(err) != "bundle_refused"):
			t.Errorf("%s: the error has hint %q and code %q", test.why, hint.Of(err), hint.CodeOf(err))
		}
	}
	if _, err := bundle.Parse("Not A Domain", encode(t, good)); err == nil {
		t.Error("a bundle of no trust domain is taken")
	}
}

// FuzzParse: whatever is taken has roots that can become anchors, and is written and read again as the same.
func FuzzParse(f *testing.F) {
	var most []*x509.Certificate
	for range bundle.MaxRoots {
		most = append(most, root(f, large(7000), elliptic.P256()))
	}
	f.Add(encode(f, most...))
	f.Add((&bundle.Bundle{Roots: most[:1]}).PEM())
	f.Add([]byte(`{"keys":[{"use":"x509-svid","kty":"EC","x5c":[]}],"spiffe_refresh_hint":-9223372036854775808}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := bundle.Parse(td, data)
		if err != nil {
			return
		}
		if err := bundle.CheckRoots(b.Roots); err != nil || b.Refresh < 0 {
			t.Fatalf("taken with refresh hint %v: %v", b.Refresh, err)
		}
		written, err := b.JWKS()
		if err != nil {
			t.Fatal(err)
		}
		if again, err := bundle.Parse(td, written); err != nil || again.Hash() != b.Hash() {
			t.Fatalf("written as %s, which reads as another: %v", written, err)
		}
	})
}
