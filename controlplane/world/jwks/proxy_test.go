package jwks

import (
	"context"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// tunnelTo is an HTTP proxy that connects issuer.example.com to one address, and denies every other host.
func tunnelTo(t *testing.T, address string, requests *atomic.Int64) func(*http.Request) (*url.URL, error) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.Host != "issuer.example.com:443" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server, err := new(net.Dialer).DialContext(r.Context(), "tcp", address)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = server.Close() }()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = client.Close() }()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(server, client) }()
		_, _ = io.Copy(client, server)
	}))
	t.Cleanup(proxy.Close)
	return http.ProxyURL(&url.URL{Scheme: "http", User: url.UserPassword("user", "secret"), Host: proxy.Listener.Addr().String()})
}

func TestProxyFetchesKeysButNoForbiddenAddress(t *testing.T) {
	keys, mux := fakes.IssuerKeys(fakes.NewIssuer(t, "a")), http.NewServeMux()
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, keys) })
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	mux.Handle("/inward", http.RedirectHandler(server.URL+"/keys", http.StatusFound))
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	var requests atomic.Int64
	f := newFetcher(func(a netip.Addr) bool { return Refused(a, nil) }, roots)
	f.proxy = tunnelTo(t, server.Listener.Addr().String(), &requests)
	f.lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == "localhost" {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}
		return nil, &net.DNSError{IsNotFound: true}
	}
	named := func(host string) string { return strings.Replace(server.URL, "127.0.0.1", host, 1) + "/keys" }
	for _, c := range []struct {
		at, problem string
		requests    int64
	}{
		{"https://issuer.example.com/keys", "", 1},
		{"https://issuer.example.com/inward", "a forbidden address", 1},
		{named("127.0.0.1"), "a forbidden address", 0},
		{named("localhost"), "a forbidden address", 0},
		{named("2130706433"), "a forbidden address", 0},
		{named("0x7f.1"), "a forbidden address", 0},
	} {
		requests.Store(0)
		_, problem := f.fetch(t.Context(), c.at, 30*time.Second)
		if (c.problem == "") != (problem == "") || !strings.Contains(problem, c.problem) || requests.Load() != c.requests {
			t.Errorf("%s: got %q after %d requests to the proxy, want %q after %d", c.at, problem, requests.Load(), c.problem, c.requests)
		}
	}

	open := newFetcher(func(netip.Addr) bool { return false }, roots)
	open.proxy = f.proxy
	if _, problem := open.fetch(t.Context(), server.URL+"/keys", 30*time.Second); problem != "" {
		t.Errorf("an issuer that only a direct connection reaches: %s", problem)
	}
	_, problem := open.fetch(t.Context(), server.URL+"/none", 30*time.Second)
	if !strings.Contains(problem, "through the proxy 127.0.0.1:") || !strings.Contains(problem, "404") || strings.Contains(problem, "secret") {
		t.Errorf("got %q, want both failures, and the proxy without its password", problem)
	}
}
