//go:build integration

package meshtest_test

import (
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/federation"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/testport"
)

// TestAcceptLink: roots that nothing vouches for are trusted when a person says so: those given with a link whose endpoint is
// away, and those of an endpoint that has none that were known.
func TestAcceptLink(t *testing.T) {
	web, err := fakes.NewPartner("web.test")
	must(t, err)
	file := filepath.Join(t.TempDir(), "roots.pem")
	must(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Roots()[0].Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", file) // read once by this process, here: nothing else asks web servers
	first, err := fakes.NewPartner("partner.test")
	must(t, err)
	second, err := fakes.NewPartner("partner.test") // has nothing but the name in common
	must(t, err)

	mesh := meshtest.Start(t, meshtest.Clusters("east", "west"))
	trust := mesh.Cluster("east").Trust()
	states := func(cluster string) string {
		r, err := mesh.Cluster("west").Trust().ListLinks(t.Context(), &adminpb.ListLinksRequest{})
		if cluster == "east" {
			r, err = trust.ListLinks(t.Context(), &adminpb.ListLinksRequest{})
		}
		must(t, err)
		var all []string
		for _, l := range r.GetLinks() {
			all = append(all, l.GetName()+" "+l.GetState())
		}
		return strings.Join(all, ", ")
	}
	wait := func(cluster, want string) {
		t.Helper()
		for end := time.Now().Add(meshtest.Patience); states(cluster) != want; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("links at %s: %s, want %s", cluster, states(cluster), want)
			}
		}
	}

	address := testport.Reserve(t).String()
	url := strings.Replace("https://"+address, "127.0.0.1", "localhost", 1)
	bundle, err := first.Bundle().Marshal()
	must(t, err)
	l, err := trust.MakeLink(t.Context(), &adminpb.MakeLinkRequest{Name: "partner", TrustDomain: "partner.test", Endpoint: url, Profile: "https_web", Bundle: bundle})
	must(t, err)
	if l.GetState() != "proposed" || l.GetMessage() == "" || l.GetRefreshedSecondsAgo() >= 0 {
		t.Errorf("nobody answers at its endpoint: %v", l)
	}
	wait("west", "partner proposed")
	l, err = trust.AcceptLink(t.Context(), &adminpb.AcceptLinkRequest{Name: "partner"})
	if err != nil || l.GetState() != "linked" {
		t.Fatalf("accepted: %v, %v", l, err)
	}
	wait("west", "partner linked")
	if _, err := trust.AcceptLink(t.Context(), &adminpb.AcceptLinkRequest{Name: "partner"}); hint.CodeOf(err) != "nothing_offered" {
		t.Errorf("accepted twice: %v", err)
	}

	publish(t, second, web, address)
	wait("east", "partner refused")
	before := l.GetHash()
	l, err = trust.AcceptLink(t.Context(), &adminpb.AcceptLinkRequest{Name: "partner"})
	if err != nil || l.GetState() != "linked" || l.GetHash() == before {
		t.Errorf("accepted other roots: %v, %v", l, err)
	}
	accepted := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: second.Roots()[0].Raw}))
	for end := time.Now().Add(meshtest.Patience); ; time.Sleep(10 * time.Millisecond) { // the document is on its way to west
		r, err := mesh.Cluster("west").Trust().TrustBundle(t.Context(), &adminpb.TrustBundleRequest{TrustDomain: "partner.test", Format: "pem"})
		must(t, err)
		if string(r.GetBundle()) == accepted {
			break
		} else if time.Now().After(end) {
			t.Fatalf("trust bundle of the link: %s; want the roots that were accepted", r.GetBundle())
		}
	}
	if _, err := trust.RemoveLink(t.Context(), &adminpb.RemoveLinkRequest{Name: "partner"}); err != nil {
		t.Error(err)
	}
	wait("west", "")
	if _, err := mesh.Cluster("west").Trust().RemoveLink(t.Context(), &adminpb.RemoveLinkRequest{Name: "partner"}); hint.CodeOf(err) != "not_the_authority" {
		t.Errorf("removed on a member: %v", err)
	}
}

// publish serves the bundle of d at an address as a web server does, which web vouches for.
func publish(t *testing.T, d, web *fakes.Partner, address string) {
	t.Helper()
	handler, err := federation.NewHandler(d.ID, d)
	must(t, err)
	c, err := web.Certificate([]string{"https://localhost"}, "localhost")
	must(t, err)
	s := httptest.NewUnstartedServer(handler)
	must(t, s.Listener.Close())
	s.Listener, err = net.Listen("tcp", address)
	must(t, err)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{*c}, MinVersion: tls.VersionTLS12}
	s.StartTLS()
	t.Cleanup(s.Close)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
