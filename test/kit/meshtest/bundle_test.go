//go:build integration

package meshtest_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/bundle"
)

// TestBundle: every member prints the roots by which each member is verified, and nobody else's.
func TestBundle(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	trust := m.Cluster("west").Trust()
	for _, test := range []struct{ asked, format, why string }{
		{"", "jwks", "its own"},
		{"east.mesh.test", "jwks", "another member's"},
		{"east.mesh.test", "pem", "for programs that know no SPIFFE"},
	} {
		r, err := trust.TrustBundle(t.Context(), &adminpb.TrustBundleRequest{TrustDomain: test.asked, Format: test.format})
		if err != nil {
			t.Fatalf("%s: %v", test.why, err)
		}
		b, err := bundle.Parse("east.mesh.test", r.GetBundle())
		if err != nil || len(b.Roots) != 1 || !strings.HasPrefix(b.Roots[0].Subject.CommonName, "isthmus root") {
			t.Errorf("%s: got %s, %v; want the federation's root", test.why, r.GetBundle(), err)
		}
		if test.format == "jwks" && (b.Sequence != 2 || b.Refresh != bundle.RefreshHint) {
			t.Errorf("%s: sequence %d, refresh hint %v; want that of document 1.2 and %v", test.why, b.Sequence, b.Refresh, bundle.RefreshHint)
		}
	}
	if _, err := trust.TrustBundle(t.Context(), &adminpb.TrustBundleRequest{TrustDomain: "north.mesh.test"}); hint.CodeOf(err) != "not_a_member" || hint.Of(err) == "" {
		t.Errorf("a trust domain of nobody: got %v with code %q and hint %q", err, hint.CodeOf(err), hint.Of(err))
	}
}
