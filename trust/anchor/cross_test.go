package anchor_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// expiredCross returns root's name and key under a corporate intermediate CA, and that CA. Both have expired.
func expiredCross(t *testing.T, root *ca.Issuer) [][]byte {
	t.Helper()
	key := newKey(t)
	issuing := x509.Certificate{
		Subject: pkix.Name{CommonName: "issuing"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour),
	}
	above, err := x509.CreateCertificate(rand.Reader, &issuing, &x509.Certificate{Subject: pkix.Name{CommonName: "corporate"}},
		key.Public(), newKey(t))
	must(t, err)
	template := issuing
	template.RawSubject, template.SubjectKeyId = root.Certificate.RawSubject, root.Certificate.SubjectKeyId
	cross, err := x509.CreateCertificate(rand.Reader, &template, &issuing, root.Certificate.PublicKey, key)
	must(t, err)
	return [][]byte{cross, above}
}

func TestEnvoyIgnoresExpiredCrossCertificates(t *testing.T) {
	w, next := newWorld(t), newRoot(t)
	bridge, err := w.root.NewBridge(next.Certificate, time.Now())
	must(t, err)
	workload := func(by *ca.Issuer, above ...[]byte) tls.Certificate {
		c := forge(t, by, shape{names: []asn1.RawValue{uri("spiffe://" + by.Certificate.PermittedURIDomains[0] + "/ns/shop/sa/web")}})
		c.Certificate = slices.Concat(c.Certificate, above)
		return c
	}
	cross, anchors := expiredCross(t, w.root), w.anchor(t, "east", "west")
	socket := startEnvoy(t, workload(w.east, cross...), anchors, anchor.SANPattern)
	v, err := anchor.NewVerifier(anchors, nil)
	must(t, err)
	rotated := w.intermediate(t, next, "west")
	for name, client := range map[string]tls.Certificate{
		"a member":                       workload(w.west, cross...),
		"through the previous root":      workload(rotated, slices.Concat([][]byte{bridge.Raw}, cross)...),
		"with the new root's cross path": workload(rotated, slices.Concat([][]byte{bridge.Raw}, expiredCross(t, next))...),
	} {
		if code, err := get(t, socket, v, client); code != 200 {
			t.Errorf("%s: status %d, error %v; want 200", name, code, err)
		}
		if _, err := v.VerifyDER(client.Certificate, anchor.Client); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := get(t, socket, v, workload(w.north, cross...)); err == nil {
		t.Error("Envoy accepts an evicted cluster")
	}
}
