package roster_test

import (
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/bundle"
	"isthmus.dev/isthmus/trust/ca"
)

// TestLinks: the roots of a link are trusted from when its endpoint has confirmed them until it is removed, for its own host and
// no other; nothing about members changes with it.
func TestLinks(t *testing.T) {
	key, docs := chain(t, 2)
	dir := filepath.Join(t.TempDir(), "federation")
	r := open(t, dir)
	must(t, r.Start(docs))
	signer, err := ca.NewKey()
	must(t, err)
	root, err := ca.NewRoot("partner.test", signer, time.Now())
	must(t, err)
	b := bundle.Bundle{TrustDomain: "partner.test", Roots: []*x509.Certificate{root.Certificate}}
	before, err := r.Trust("east")
	must(t, err)
	look := func(when string, s *document.Sealed, err error) *mesh.Trust {
		t.Helper()
		must(t, err)
		must(t, r.Append(s.Wire()))
		trust, err := r.Trust("east")
		must(t, err)
		if string(trust.AnchorPEM) != string(before.AnchorPEM) {
			t.Errorf("%s: the members' anchors are others", when)
		}
		return trust
	}
	connect := func(prev *document.Sealed, name mesh.ClusterName, td mesh.TrustDomain, confirmed time.Time) (*document.Sealed, error) {
		b := b
		b.TrustDomain = td
		return document.Connect(prev, key, document.Link{Name: name, Bundle: b, Endpoint: "https://partner.test", Profile: documentpb.Link_HTTPS_WEB, Confirmed: confirmed}, time.Now())
	}
	made, err := connect(r.Current(), "partner", "partner.test", time.Time{})
	if trust := look("proposed", made, err); len(trust.Links)+len(trust.LinkedPEM) != 0 {
		t.Errorf("roots that nobody has confirmed are trusted: %+v", trust.Links)
	}
	confirmed, err := document.Refresh(made, key, "partner", b, time.Now())
	trust := look("confirmed", confirmed, err)
	if len(trust.Links) != 1 || trust.Links[0].Name != "partner" || trust.Links[0].TrustDomain != "partner.test" {
		t.Fatalf("a confirmed link: %+v", trust.Links)
	}
	if v, err := anchor.NewVerifier(trust.LinkedPEM, nil); err != nil || !v.Admits("partner.test") || v.Admits("east.fed.test") {
		t.Errorf("the link's anchors permit others than its host, %v", err)
	}
	again, err := open(t, dir).Trust("east")
	must(t, err)
	if len(again.Links) != 1 || string(again.LinkedPEM) != string(trust.LinkedPEM) {
		t.Error("a restart makes other anchors, which costs every proxy a new secret")
	}

	// A cluster of the same foreign federation has the same root. Envoy looks at one anchor of a name and key, so there is one.
	second, err := connect(confirmed, "partner-2", "two.partner.test", time.Now())
	trust = look("two with one root", second, err)
	if v, err := anchor.NewVerifier(trust.LinkedPEM, nil); err != nil || !v.Admits("partner.test") || !v.Admits("two.partner.test") ||
		strings.Count(string(trust.LinkedPEM), "BEGIN") != 1 {
		t.Errorf("two links with one root: %v\n%s", err, trust.LinkedPEM)
	}
	removed, err := document.Disconnect(second, key, "partner", time.Now())
	if v, err := anchor.NewVerifier(look("one removed", removed, err).LinkedPEM, nil); err != nil || v.Admits("partner.test") || !v.Admits("two.partner.test") {
		t.Errorf("one of two removed: the anchor permits the wrong ones, %v", err)
	}
	none, err := document.Disconnect(removed, key, "partner-2", time.Now())
	if trust := look("removed", none, err); len(trust.Links)+len(trust.LinkedPEM) != 0 {
		t.Errorf("a removed link is trusted: %+v", trust.Links)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "link-*")); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}
