package checks

import (
	"crypto/x509"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/crosscert"
)

func TestCorporateCheckWarnsBeforeExpiry(t *testing.T) {
	now := time.Now()
	valid := func(from, to int, permitted ...string) *x509.Certificate {
		if permitted == nil {
			permitted = []string{".fed.test"}
		}
		return &x509.Certificate{
			IsCA: true, NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, to), SerialNumber: big.NewInt(0xabc),
			KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
			PermittedURIDomains: permitted, ExcludedDNSDomains: []string{""}, PermittedEmailAddresses: []string{"invalid"},
			PermittedIPRanges: []*net.IPNet{{IP: net.IP{192, 0, 2, 0}, Mask: net.CIDRMask(32, 32)}},
		}
	}
	type chain = []*x509.Certificate
	for _, c := range []struct {
		chain  chain
		source string
		status health.Status
		want   string
	}{
		{chain{valid(-300, 31)}, "", health.OK, "is certified by"},
		{chain{valid(-300, 29)}, "", health.Warn, "expires at"},
		{chain{valid(-1, 300), valid(-900, 29)}, "", health.Warn, "expires at"},
		{chain{valid(-6, 3)}, "issuer", health.OK, "is certified by"},
		{chain{valid(-8, 2)}, "issuer", health.Warn, "expires at"},
		{chain{valid(-300, -1)}, "", health.Fail, "expired at"},
		{chain{valid(-1, 300, "west.fed.test")}, "", health.Fail, "do not permit spiffe://east.fed.test"},
		{chain{valid(-1, 300, ".test")}, "", health.Warn, "for URIs outside the federation"},
		{nil, "", health.Fail, "has no certificate"},
	} {
		got := checkCross(&document.Document{
			Federation: "fed.test", Members: []document.Member{{Member: mesh.Member{Name: "east", Authority: true}}},
			Roots: []document.Root{{Certificate: &x509.Certificate{}, State: documentpb.Root_ACTIVE,
				CrossChain: new(crosscert.Chain(c.chain)), CrossSource: c.source}},
		}, now)
		if got.Status != c.status || !strings.Contains(got.Message, c.want) || (got.Hint == "") != (c.status == health.OK) {
			t.Errorf("got %+v, want %s with %q", got, c.status, c.want)
		}
	}
}
