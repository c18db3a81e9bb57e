package trustlink_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/federation"
	"github.com/spiffe/go-spiffe/v2/spiffeid"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/store"
)

// run starts an endpoint as a control plane of east has it, and gives what ends it.
func run(t testing.TB, dir string, authority *federationtest.CA) (*trustlink.Endpoint, func()) {
	t.Helper()
	d, err := store.Open(dir)
	must(t, err)
	root, err := document.NewRoot(authority.Root(), documentpb.Root_ACTIVE)
	must(t, err)
	doc := &document.Sealed{Document: &document.Document{
		Federation: federationtest.Federation, Roots: []document.Root{root}, Members: []document.Member{{Member: mesh.Member{Name: "east"}}, {Member: mesh.Member{Name: "west"}}},
	}}
	e := trustlink.NewEndpoint(trustlink.EndpointConfig{
		Dir: d, Log: slog.New(slog.DiscardHandler), Document: func() *document.Sealed { return doc },
		Self: func() mesh.TrustDomain { return mesh.TrustDomainOf("east", federationtest.Federation) },
		Certificate: func() (*tls.Certificate, error) {
			c := authority.Leaf("east", mesh.PathBundle)
			return &c, nil
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx) }()
	return e, func() {
		cancel()
		must(t, <-ended)
	}
}

// TestEndpoint: go-spiffe, as a SPIRE server uses it, gets the bundle of either profile, over a restart too.
func TestEndpoint(t *testing.T) {
	authority, dir := federationtest.New(t), filepath.Join(t.TempDir(), "endpoint")
	e, stop := run(t, dir, authority)
	at := testport.Reserve(t).String()
	east := spiffeid.RequireTrustDomainFromString("east." + string(federationtest.Federation))
	known := x509bundle.FromX509Authorities(east, []*x509.Certificate{authority.Root()})
	bySPIFFE := federation.WithSPIFFEAuth(known, spiffeid.RequireFromPath(east, mesh.PathBundle))
	pool := x509.NewCertPool()
	pool.AddCert(web.Roots()[0])
	get := func(path string, by federation.FetchOption) error {
		_, port, _ := net.SplitHostPort(at)
		b, err := federation.FetchBundle(t.Context(), east, "https://localhost:"+port+path, by)
		if err == nil && !b.HasX509Authority(authority.Root()) {
			t.Errorf("the bundle at %q is without the root", path)
		}
		return err
	}

	must(t, e.Serve(t.Context(), trustlink.Serving{Address: at, Profile: documentpb.Link_HTTPS_SPIFFE}))
	must(t, get("", bySPIFFE))
	must(t, get("/west."+string(federationtest.Federation), bySPIFFE))
	if get("/north."+string(federationtest.Federation), bySPIFFE) == nil {
		t.Error("a bundle for a cluster that is no member")
	}
	if get("", federation.WithWebPKIRoots(pool)) == nil {
		t.Error("with https_spiffe it passes for a web server")
	}

	c, err := web.Certificate([]string{"https://localhost"}, "localhost")
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	must(t, err)
	asWeb := trustlink.Serving{Address: at, Profile: documentpb.Link_HTTPS_WEB,
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})), Key: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))}
	must(t, e.Serve(t.Context(), asWeb))
	must(t, get("", federation.WithWebPKIRoots(pool)))

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for why, bad := range map[string]trustlink.Serving{
		"an address that is taken":    {Address: taken.Addr().String(), Profile: documentpb.Link_HTTPS_SPIFFE},
		"no port":                     {Address: "localhost", Profile: documentpb.Link_HTTPS_SPIFFE},
		"https_web without a key":     {Address: testport.Reserve(t).String(), Profile: documentpb.Link_HTTPS_WEB, Certificate: asWeb.Certificate},
		"a key that is of no use":     {Address: testport.Reserve(t).String(), Profile: documentpb.Link_HTTPS_SPIFFE, Certificate: asWeb.Certificate, Key: asWeb.Key},
		"certificate and another key": {Address: testport.Reserve(t).String(), Profile: documentpb.Link_HTTPS_WEB, Certificate: asWeb.Certificate, Key: "x"},
	} {
		if err := e.Serve(t.Context(), bad); err == nil || hint.Of(err) == "" {
			t.Errorf("%s: %v with hint %q", why, err, hint.Of(err))
		}
	}
	must(t, get("", federation.WithWebPKIRoots(pool))) // as before

	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, ServerName: "localhost"}}}
	response, err := client.Post("https://"+at, "application/json", http.NoBody)
	must(t, err)
	_, _ = io.Copy(io.Discard, response.Body)
	_ = response.Body.Close()
	if response.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST is answered %s", response.Status)
	}
	client.CloseIdleConnections()

	stop()
	if get("", federation.WithWebPKIRoots(pool)) == nil {
		t.Error("it is served after the end")
	}
	squatter, err := net.Listen("tcp", at)
	must(t, err)
	e, stop = run(t, dir, authority)
	defer stop()
	for end := time.Now().Add(10 * time.Second); e.Fault() == nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("its address is taken after a restart, and nobody is told")
		}
	}
	must(t, squatter.Close())
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if err := get("", federation.WithWebPKIRoots(pool)); err == nil {
			break
		} else if time.Now().After(end) {
			t.Fatalf("after a restart: %v", err)
		}
	}
	if err := e.Fault(); err != nil {
		t.Errorf("it is served, and the fault is %v", err)
	}
	must(t, e.Serve(t.Context(), trustlink.Serving{}))
	if get("", federation.WithWebPKIRoots(pool)) == nil || e.Serving().Address != "" {
		t.Error("it is served though it was switched off")
	}
}
