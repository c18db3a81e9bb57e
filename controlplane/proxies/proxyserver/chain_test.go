//go:build integration

package proxyserver

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
)

func TestOnlyAnotherCorporateChainCausesRenewal(t *testing.T) {
	issued := func(subject, issuer, serial string) *x509.Certificate {
		return &x509.Certificate{
			Raw: []byte(subject + issuer + serial), RawSubject: []byte(subject), RawIssuer: []byte(issuer),
			Issuer: pkix.Name{CommonName: issuer, Names: make([]pkix.AttributeTypeAndValue, 1)},
		}
	}
	const a, b = "isthmus root a", "isthmus root b"
	leaf, spire, own := issued("leaf", "own", "1"), issued("spire", "own", "1"), issued("own", b, "1")
	bridge, cross := issued(b, a, "1"), issued(b, "corporate", "1")
	type chain = []*x509.Certificate
	for name, c := range map[string]struct {
		presented, current chain
		want               bool
	}{
		"imported":                {chain{leaf, own}, chain{own, cross}, true},
		"imported, with SPIRE":    {chain{leaf, spire, own}, chain{own, cross}, true},
		"renewed":                 {chain{leaf, own, cross}, chain{own, issued(b, "corporate", "2")}, true},
		"removed":                 {chain{leaf, own, cross}, chain{own}, true},
		"the old root is retired": {chain{leaf, own, bridge, cross}, chain{own, cross}, true},
		"a renewed intermediate":  {chain{leaf, own, cross}, chain{issued("own", b, "2"), cross}, false},
		"only a bridge":           {chain{leaf, own, bridge}, chain{own}, false},
		"under the old root":      {chain{leaf, spire, issued("own", a, "1")}, chain{own, bridge, cross}, false},
	} {
		if got := chainDiffers(c.presented, c.current); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
