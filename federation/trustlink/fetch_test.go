package trustlink_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/federation"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/bundle"
)

const spireID = "spiffe://partner.test/spire/server"

// web is who certifies web servers as far as this process knows.
var web *fakes.Partner

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "roots")
		if err != nil {
			panic(err)
		}
		defer os.RemoveAll(dir)
		if web, err = fakes.NewPartner("web.test"); err != nil {
			panic(err)
		}
		file := filepath.Join(dir, "roots.pem")
		if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Roots()[0].Raw}), 0o600); err != nil {
			panic(err)
		}
		_ = os.Setenv("SSL_CERT_FILE", file) // read at the first verification
		return m.Run()
	}())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func domain(t testing.TB, name string) *fakes.Partner {
	t.Helper()
	d, err := fakes.NewPartner(name)
	must(t, err)
	return d
}

// serve has an endpoint that shows a certificate, and gives its URL.
func serve(t testing.TB, c *tls.Certificate, h http.Handler, clients tls.ClientAuthType) string {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{*c}, MinVersion: tls.VersionTLS12, ClientAuth: clients}
	s.Config.ErrorLog = nil
	s.StartTLS()
	t.Cleanup(s.Close)
	return strings.Replace(s.URL, "127.0.0.1", "localhost", 1)
}

func linkTo(d *fakes.Partner, url string) *document.Link {
	return &document.Link{
		Name: "partner", Endpoint: url, Profile: documentpb.Link_HTTPS_SPIFFE, EndpointID: spireID,
		Bundle: bundle.Bundle{TrustDomain: mesh.TrustDomain(d.ID.Name()), Roots: d.Roots()},
	}
}

// TestFetch: what an endpoint of either profile may answer, and whatever else it does.
func TestFetch(t *testing.T) {
	d, other := domain(t, "partner.test"), domain(t, "partner.test")
	handler, err := federation.NewHandler(d.ID, d)
	must(t, err)
	says := func(data []byte) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(data) })
	}
	certificate := func(d *fakes.Partner, uri string, dns ...string) *tls.Certificate {
		c, err := d.Certificate([]string{uri}, dns...)
		must(t, err)
		return c
	}
	spire := certificate(d, spireID)
	leafPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: spire.Certificate[0]})
	for _, test := range []struct {
		why     string
		shows   *tls.Certificate
		answers http.Handler
		web     bool
		want    string // in the error; empty: none
	}{
		{"https_spiffe", spire, handler, false, ""},
		{"https_web", certificate(web, "https://localhost", "localhost"), handler, true, ""},
		{"a web server that no browser takes", certificate(d, spireID, "localhost"), handler, true, "cannot verify the bundle endpoint's certificate"},
		{"another identity of the domain", certificate(d, "spiffe://partner.test/ns/shop/sa/web"), handler, false, "cannot verify the bundle endpoint's certificate"},
		{"somebody else who says to be that domain", certificate(other, spireID), handler, false, "cannot verify the bundle endpoint's certificate"},
		{"a web server with https_spiffe", certificate(web, "https://localhost", "localhost"), handler, false, "cannot verify the bundle endpoint's certificate"},
		{"a redirect", spire, http.RedirectHandler("https://elsewhere.test/bundle", http.StatusFound), false, "302"},
		{"no such page", spire, http.NotFoundHandler(), false, "404"},
		{"no keys", spire, says([]byte(`{"keys":[]}`)), false, "no X.509 root CA"},
		{"no JSON", spire, says([]byte(`<html>`)), false, "an invalid bundle"},
		{"no authority", spire, says(leafPEM), false, "not a CA certificate"},
		{"10 MB of keys", spire, says(bytes.Repeat(leafPEM, 10<<20/len(leafPEM))), false, "more than"},
	} {
		t.Run(test.why, func(t *testing.T) {
			l := linkTo(d, serve(t, test.shows, test.answers, tls.NoClientCert))
			if test.web {
				l.Profile, l.EndpointID = documentpb.Link_HTTPS_WEB, ""
			}
			b, err := trustlink.FetchBundle(t.Context(), l)
			switch {
			case test.want == "" && (err != nil || len(b.Roots) != 1 || !b.Roots[0].Equal(d.Roots()[0]) || b.Refresh != time.Second):
				t.Errorf("got %+v, %v; want the domain's root", b, err)
			case test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want) || hint.Of(err) == "" || errors.Is(err, trustlink.ErrUnreached)):
				t.Errorf("got %v with hint %q, want an answer that is refused with %q, and a hint", err, hint.Of(err), test.want)
			}
		})
	}
}

// TestNotForStrangers: an endpoint that wants a client's certificate is there, and has to be changed.
func TestNotForStrangers(t *testing.T) {
	d := domain(t, "partner.test")
	c, err := d.Certificate([]string{spireID})
	must(t, err)
	_, err = trustlink.FetchBundle(t.Context(), linkTo(d, serve(t, c, http.NotFoundHandler(), tls.RequireAnyClientCert)))
	if err == nil || errors.Is(err, trustlink.ErrUnreached) || !strings.Contains(hint.Of(err), "must not require a client certificate") {
		t.Errorf("got %v with hint %q", err, hint.Of(err))
	}
}

// TestUnreached: who does not answer is told from who answers wrongly: the other side may not be ready yet.
func TestUnreached(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	for why, at := range map[string]string{"nobody listens": testport.Reserve(t).String(), "nothing is said": silent.Addr().String(), "no such name": "nobody.invalid:443"} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if _, err := trustlink.FetchBundle(ctx, linkTo(domain(t, "partner.test"), "https://"+at)); !errors.Is(err, trustlink.ErrUnreached) || hint.Of(err) == "" {
			t.Errorf("%s: %v", why, err)
		}
		cancel()
	}
}

// TestWatched: what becomes of answers, one after the other.
func TestWatched(t *testing.T) {
	d, now := domain(t, "partner.test"), time.Unix(1e9, 0)
	l := linkTo(d, "https://partner.test")
	l.Bundle.Sequence = 7
	answer := func() *bundle.Bundle {
		return &bundle.Bundle{TrustDomain: l.Bundle.TrustDomain, Roots: d.Roots(), Refresh: time.Minute} // sequence 0, as SPIRE
	}
	var w *trustlink.Watched
	w = w.Of(l)
	step := func(why string, b *bundle.Bundle, err error, wait time.Duration, take bool, state trustlink.State) {
		t.Helper()
		next, taken := w.Take(l, b, err, now)
		if taken {
			l.Bundle.Roots, l.Confirmed = b.Roots, now
		}
		if w = next; taken != take || w.State(l, now) != state || !w.Due().Equal(now.Add(wait)) {
			t.Errorf("%s: taken %v, %s, asked again after %s; want %v, %s, %s (%v)", why, taken, w.State(l, now), w.Due().Sub(now), take, state, wait, w.Err)
		}
		now = w.Due()
	}
	away := fmt.Errorf("%w", trustlink.ErrUnreached)
	step("nobody answers yet", nil, away, 2*time.Second, false, trustlink.Proposed)
	step("still nobody", nil, away, 4*time.Second, false, trustlink.Proposed)
	step("the roots that were given", answer(), nil, time.Minute, true, trustlink.Linked)
	step("the same", answer(), nil, time.Minute, false, trustlink.Linked)
	must(t, d.Prepare())
	step("one more", answer(), nil, time.Minute, true, trustlink.Linked)
	d.Activate()
	d.Retire()
	step("the old one is gone", answer(), nil, time.Minute, true, trustlink.Linked)
	for i, wait := range []time.Duration{2, 4, 8, 16, 32, 60, 60, 60, 60} {
		state := trustlink.Linked
		if i == 8 {
			state = trustlink.Stale
		}
		step("away for long", nil, away, wait*time.Second, false, state)
	}
	step("back", answer(), nil, time.Minute, false, trustlink.Linked)
	step("with rubbish", nil, errors.New("no root"), 2*time.Second, false, trustlink.Refused)

	if _, err := w.Accepted(l); hint.CodeOf(err) != trustlink.CodeNothingOffered {
		t.Errorf("nothing to accept: %v", err)
	}
	d = domain(t, "partner.test")
	step("all roots are others", answer(), nil, time.Minute, false, trustlink.Refused)
	if b, err := w.Accepted(l); err != nil || !b.Roots[0].Equal(d.Roots()[0]) {
		t.Errorf("accepted: %v, %v; want the roots offered", b, err)
	}
	l.Bundle.Roots = d.Roots()
	if w = w.Settled(); w.State(l, now) != trustlink.Linked || w.Due().After(now) {
		t.Error("after a person has accepted the roots, the link is not linked and asked again at once")
	}
	taken := 0
	for range 20 {
		must(t, d.Prepare())
		d.Activate()
		d.Retire()
		b := answer()
		b.Roots = append(b.Roots, l.Bundle.Roots[0])
		next, take := w.Take(l, b, nil, now)
		if w = next; take {
			l.Bundle.Roots = []*x509.Certificate{b.Roots[0]}
			taken++
		} else if w.State(l, now) != trustlink.Refused {
			t.Error("too many changes are not refused")
		}
	}
	if taken == 0 || taken > 5 {
		t.Errorf("%d of 20 changes at once were taken, want some, 5 at most: each is a document for every member", taken)
	}
	l.Endpoint = "https://elsewhere.test"
	if w.Of(l).Err != nil {
		t.Error("answers of one link count for another of the same name")
	}
}
