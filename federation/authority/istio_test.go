//go:build integration

package authority

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/crosscert"
)

func TestCertificateThatIstioNeedsIsKept(t *testing.T) {
	c := newCertified(t)
	first, second := openssltest.NewRoot(t, "First", openssltest.RSA), openssltest.NewRoot(t, "Second", openssltest.RSA)
	issue := func(by *openssltest.CA) []*x509.Certificate {
		certs, err := crosscert.Read(slices.Concat(by.Sign(c.csr(), ""), by.Chain))
		must(t, err)
		return certs
	}
	present, other := c.certify(first).Chain, issue(second)
	for _, row := range []struct {
		why   string
		roots IstioRoots
		next  crosscert.Chain
		want  string
	}{
		{"another Istio's CA", IstioRoots{"east": other[1:], "west": present[1:]}, other, "proxies in west"},
		{"a removal", IstioRoots{"east": nil, "west": present[1:]}, nil, "proxies in west"},
		{"a removal after all moves", IstioRoots{"east": nil, "west": nil}, nil, "<nil>"},
		{"a silent member during a move", IstioRoots{"east": other[1:]}, nil, "no response from west"},
		{"a silent member without Istio", IstioRoots{"east": nil}, nil, "<nil>"},
		{"Istio's over a corporate one", IstioRoots{"east": other[1:], "west": nil}, other, "would replace"},
		{"another corporate CA", IstioRoots{"east": nil, "west": nil}, other, "<nil>"},
		{"Istio rotates its root", IstioRoots{"east": nil, "west": {present[1], other[1]}}, other, "<nil>"},
	} {
		err := row.roots.objection([]mesh.ClusterName{"east", "west"}, []crosscert.Chain{present}, row.next, time.Now())
		if !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s: got %v, want %s", row.why, err, row.want)
		}
	}
	if err := (IstioRoots{"east": nil, "west": present[1:]}).pinning(present, time.Now()); err != nil {
		t.Errorf("a rotation that would wait for the certificate of Istio's CA: %v", err)
	}
	if err := (IstioRoots{"east": nil, "west": present[1:]}).pinning(nil, time.Now()); !strings.Contains(fmt.Sprint(err), "Istio in west") {
		t.Errorf("a rotation while Istio's proxies trust the root CA itself: got %v, want an objection", err)
	}
	c.certifier.IstioRoots = func(context.Context, []mesh.ClusterName) IstioRoots { return nil }
	if err := c.certifier.CheckImport(t.Context(), issue(first)); err != nil {
		t.Errorf("a renewal needs the members' responses: %v", err)
	}
	if err := c.certifier.CheckImport(t.Context(), other); err != nil {
		t.Errorf("a change of the corporate CA needs the members' responses: %v", err)
	}
	c.certify(openssltest.NewRoot(t, "Istio", openssltest.RSA))
	if err := c.certifier.CheckImport(t.Context(), other); err == nil {
		t.Error("Istio's certificate is replaced without the members' responses")
	}
}
