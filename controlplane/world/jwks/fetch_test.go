package jwks

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// TestFetch: what servers of others do, and what becomes of it. No answer is quoted.
func TestFetch(t *testing.T) {
	keys := fakes.IssuerKeys(fakes.NewIssuer(t, "a"))
	ended := make(chan struct{})
	mux := http.NewServeMux()
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	defer close(ended)
	answer := func(path, body string) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) })
	}
	answer("/keys", keys)
	answer("/html", "<html>secret</html>")
	answer("/large", strings.Repeat("secret ", 10<<20/7))
	answer("/issuer/.well-known/openid-configuration", `{"issuer":"x","jwks_uri":"`+server.URL+`/keys"}`)
	answer("/silent/.well-known/openid-configuration", `{"issuer":"secret"}`)
	mux.HandleFunc("/slow", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"keys":[`))
		_ = http.NewResponseController(w).Flush()
		<-ended
	})
	for path, to := range map[string]string{
		"/endless": "/endless", "/1": "/keys", "/2": "/1", "/3": "/2", "/4": "/3", "/clear": "http://issuer.example/keys", "/named": "https://joe:secret@issuer.example/", "/file": "file:///etc/passwd",
	} {
		mux.Handle(path, http.RedirectHandler(to, http.StatusFound))
	}
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	open := newFetcher(func(netip.Addr) bool { return false }, roots)
	for _, c := range []struct{ why, path, problem string }{
		{"keys", "/keys", ""},
		{"three redirects", "/3", ""},
		{"four of them", "/4", "more than 3 redirects"},
		{"endless ones", "/endless", "more than 3 redirects"},
		{"an issuer that says where its keys are", "/issuer/.well-known/openid-configuration", ""},
		{"and one that does not", "/silent/.well-known/openid-configuration", "has no jwks_uri"},
		{"another content", "/html", "not a JSON Web Key Set"},
		{"10 MB", "/large", "larger than 64 KiB"},
		{"an answer that does not end", "/slow", "timed out"},
		{"nothing there", "/none", "returned HTTP 404"},
		{"a redirect to clear text", "/clear", "does not start with https://"},
		{"a redirect with a password", "/named", "a user name or password"},
		{"a redirect to a file", "/file", "redirected to a URL that is not allowed"},
	} {
		timeout := 30 * time.Second
		if c.path == "/slow" {
			timeout = time.Second
		}
		got, problem := open.fetch(t.Context(), server.URL+c.path, timeout)
		if (c.problem == "") != (problem == "" && got != "") || !strings.Contains(problem, c.problem) || strings.Contains(problem, "secret") {
			t.Errorf("%s: %q, %q", c.why, got, problem)
		}
	}
	closed := newFetcher(func(a netip.Addr) bool { return Refused(a, nil) }, roots)
	for _, host := range []string{"127.0.0.1", "localhost", "[::ffff:127.0.0.1]"} {
		at := strings.Replace(server.URL, "127.0.0.1", host, 1) + "/keys"
		if _, problem := closed.fetch(t.Context(), at, 30*time.Second); !strings.Contains(problem, "a forbidden address") {
			t.Errorf("%s is asked: %q", at, problem)
		}
	}
	if _, problem := newFetcher(func(netip.Addr) bool { return false }, x509.NewCertPool()).fetch(t.Context(), server.URL+"/keys", 30*time.Second); !strings.Contains(problem, "certificate") {
		t.Errorf("a server that nobody certifies: %q", problem)
	}
}

// TestRefused: nothing is fetched from this machine, its neighbours or what is closed, in whatever form the address comes.
func TestRefused(t *testing.T) {
	closed := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
	for address, want := range map[string]bool{
		"127.0.0.1": true, "127.9.9.9": true, "::1": true, "::ffff:127.0.0.1": true, "0.0.0.0": true, "::": true, "169.254.169.254": true, "::ffff:169.254.169.254": true,
		"fe80::1%eth0": true, "224.0.0.1": true, "255.255.255.255": true, "192.0.2.1": true, "::ffff:192.0.2.1": true, "2001:db8::1": true,
		"fd00:ec2::254": true, "fd20:ce::254": true, "::ffff:100.100.100.200": true, "168.63.129.16": true,
		"::6": true, "64:ff9b::127.0.0.1": true, "64:ff9b::168.63.129.16": true, "64:ff9b::192.0.2.1": true, "64:ff9b::192.0.2.2": false,
		"192.0.2.2": false, "10.0.0.1": false, "2001:db8::2": false,
	} {
		if got := Refused(netip.MustParseAddr(address), closed); got != want {
			t.Errorf("%s: refused %v, want %v", address, got, want)
		}
	}
}

// TestSchedule: keys stay while their issuer is away, which is asked less and less often; a new set replaces them.
func TestSchedule(t *testing.T) {
	s, now := schedule{}, time.Unix(1e9, 0)
	all := map[string]time.Duration{}
	for i := range 6 {
		all[fmt.Sprint(i)] = time.Second
	}
	s.want(all)
	if ask, _ := s.due(now); len(ask) != mostAtOnce || ask[0] != "0" {
		t.Fatalf("asked at once: %v", ask)
	}
	if told, changed := s.answered("0", "new", "", now); !changed || told.Set != "new" {
		t.Errorf("the first keys: %+v, %v", told, changed)
	}
	if ask, _ := s.due(now); len(ask) != 1 || ask[0] != "4" {
		t.Errorf("after an answer: %v", ask)
	}
	if gone := s.want(map[string]time.Duration{"0": time.Second}); len(gone) != 5 {
		t.Errorf("no longer wanted: %v", gone)
	}
	if _, changed := s.answered("4", "late", "", now); changed {
		t.Error("an answer that nobody wants changes something")
	}
	for i, pause := range []time.Duration{refresh, firstRetry, 2 * firstRetry, 4 * firstRetry, 8 * firstRetry, 16 * firstRetry, refresh, refresh} {
		if ask, next := s.due(now.Add(pause - 1)); len(ask) > 0 || !next.Equal(now.Add(pause)) {
			t.Fatalf("attempt %d: asked %v, next after %v, want %v", i, ask, next.Sub(now), pause)
		}
		now = now.Add(pause)
		if ask, _ := s.due(now); len(ask) != 1 {
			t.Fatalf("attempt %d: asked %v after %v", i, ask, pause)
		}
		if told, changed := s.answered("0", "", "away", now); told.Set != "new" || told.Problem != "away" || changed != (i == 0) {
			t.Errorf("attempt %d: %+v, %v", i, told, changed)
		}
	}
	s.due(now.Add(refresh))
	if told, changed := s.answered("0", "newer", "", now); !changed || told.Set != "newer" || told.Problem != "" {
		t.Errorf("the keys that replace them: %+v, %v", told, changed)
	}
}
