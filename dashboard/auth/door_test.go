package auth

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// login has a browser bring a token.
func login(d *Door, token string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	d.Login(w, httptest.NewRequest(http.MethodPost, "/login", strings.NewReader(`{"token":"`+token+`"}`)))
	return w
}

// enter gives what a browser has that got in.
func enter(t *testing.T, d *Door) (*http.Cookie, string) {
	t.Helper()
	w := login(d, d.Token())
	var said struct{ Secret string }
	if err := json.Unmarshal(w.Body.Bytes(), &said); err != nil || w.Code != http.StatusOK || len(w.Result().Cookies()) != 1 {
		t.Fatalf("a fresh token: %d %s, %v", w.Code, w.Body, err)
	}
	return w.Result().Cookies()[0], said.Secret
}

func request(c *http.Cookie, secret, authorization string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/api/isthmus/v1/services", nil)
	if c != nil {
		r.AddCookie(c)
	}
	r.Header.Set(PageSecretHeader, secret)
	r.Header.Set("Authorization", authorization)
	return r
}

// TestAdmits: neither secret is worth anything without the other, and another dashboard's are worth nothing.
func TestAdmits(t *testing.T) {
	now := time.Unix(1000, 0)
	d, other := NewDoor("a long bearer token", func() time.Time { return now }), NewDoor("", time.Now)
	cookie, secret := enter(t, d)
	_, second := enter(t, d)
	foreign, theirs := enter(t, other)
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || foreign.Name == cookie.Name {
		t.Errorf("cookies %v and %v: want what scripts do not see, other pages do not send, and each its own name", cookie, foreign)
	}
	for _, test := range []struct {
		why  string
		r    *http.Request
		want bool
	}{
		{"both", request(cookie, secret, ""), true},
		{"the cookie alone, as a server on another port gets it", request(cookie, "", ""), false},
		{"the secret alone", request(nil, secret, ""), false},
		{"the secret of another session", request(cookie, second, ""), false},
		{"another dashboard's", request(foreign, theirs, ""), false},
		{"a program's token", request(nil, "", "Bearer a long bearer token"), true},
		{"a wrong one", request(nil, "", "Bearer a long bearer tokem"), false},
		{"none", request(nil, "", "Bearer "), false},
	} {
		if got := d.Admits(test.r); got != test.want {
			t.Errorf("%s: let in %t, want %t", test.why, got, test.want)
		}
	}
	if other.Admits(request(nil, "", "Bearer ")) {
		t.Error("a door without a bearer token lets in who brings an empty one")
	}
	if now = now.Add(sessionLasts); d.Admits(request(cookie, secret, "")) {
		t.Error("a page that has asked for nothing for half a day is still let in")
	}
}

// TestSecondAddress: who opens another address in the same browser goes on with the pages that are open. What no page here was given is
// not taken over.
func TestSecondAddress(t *testing.T) {
	d := NewDoor("", time.Now)
	cookie, first := enter(t, d)
	again := func(c *http.Cookie) (*http.Cookie, string) {
		t.Helper()
		r := httptest.NewRequest(http.MethodPost, "/login", strings.NewReader(`{"token":"`+d.Token()+`"}`))
		r.AddCookie(c)
		w := httptest.NewRecorder()
		d.Login(w, r)
		var said struct{ Secret string }
		if err := json.Unmarshal(w.Body.Bytes(), &said); err != nil || len(w.Result().Cookies()) != 1 {
			t.Fatalf("a fresh token: %d %s, %v", w.Code, w.Body, err)
		}
		return w.Result().Cookies()[0], said.Secret
	}
	now, second := again(cookie)
	if second == first || !d.Admits(request(now, first, "")) || !d.Admits(request(now, second, "")) {
		t.Error("a second login locks the pages out that were in")
	}
	if planted, _ := again(&http.Cookie{Name: cookie.Name, Value: "planted"}); planted.Value == "planted" {
		t.Error("a cookie that somebody else has set is a session's")
	}
}

func TestLogin(t *testing.T) {
	now := time.Unix(1000, 0)
	d := NewDoor("", func() time.Time { return now })
	used, old := d.Token(), d.Token()
	if w := login(d, used); w.Code != http.StatusOK {
		t.Errorf("a fresh token: %d %s", w.Code, w.Body)
	}
	if w := login(d, used); w.Code != http.StatusForbidden {
		t.Errorf("a token used twice: %d", w.Code)
	}
	if w := login(d, old[:len(old)-1]); w.Code != http.StatusForbidden {
		t.Errorf("a token that was cut: %d", w.Code)
	}
	if now = now.Add(tokenLasts + 1); login(d, old).Code != http.StatusForbidden {
		t.Error("a token older than ten minutes works")
	}
	if w := login(d, strings.Repeat("a", 1<<20)); w.Code != http.StatusBadRequest {
		t.Errorf("a token of a megabyte: %d", w.Code)
	}
	limited := 0
	for range 1000 {
		if login(d, "guess").Code == http.StatusTooManyRequests {
			limited++
		}
	}
	if w := login(d, d.Token()); w.Code != http.StatusOK {
		t.Errorf("a valid token after the guesses: %d", w.Code)
	}
	if limited < 900 {
		t.Errorf("of 1,000 guesses at once %d were turned away", limited)
	}
}

func TestBounds(t *testing.T) {
	d := NewDoor("", time.Now)
	for range 2 * mostTokens {
		d.Token()
	}
	if last := d.Token(); len(d.tokens) > mostTokens || login(d, last).Code != http.StatusOK {
		t.Errorf("%d tokens are remembered, of at most %d, or the newest does not work", len(d.tokens), mostTokens)
	}
	for range 2 * mostSessions {
		if _, _, ok := d.redeem(d.Token(), ""); !ok {
			t.Fatal("a fresh token does not work")
		}
	}
	if len(d.sessions) > mostSessions {
		t.Errorf("%d sessions are remembered", len(d.sessions))
	}
}

func TestGuard(t *testing.T) {
	outside, err := ParseOutside("https://Mesh.example.com:443/")
	if err != nil {
		t.Fatal(err)
	}
	h := Guard(outside, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, test := range []struct {
		host, origin string
		want         int
	}{
		{"127.0.0.1:8080", "", http.StatusOK},
		{"localhost:8080", "http://localhost:8080", http.StatusOK},
		{"[::1]:8080", "", http.StatusOK},
		{"127.0.0.1", "", http.StatusOK},
		{"evil.example.com", "", http.StatusForbidden},
		{"127.0.0.1.evil.example.com:8080", "", http.StatusForbidden},
		{"", "", http.StatusForbidden},
		{"127.0.0.1:8080", "http://evil.example.com", http.StatusForbidden},
		{"127.0.0.1:8080", "http://127.0.0.1:9090", http.StatusForbidden},
		{"127.0.0.1:8080", "null", http.StatusForbidden},
		{"mesh.example.com", "https://mesh.example.com", http.StatusOK}, // the proxy in front
		{"mesh.example.com", "http://mesh.example.com", http.StatusForbidden},
		{"mesh.example.com:8443", "https://mesh.example.com:8443", http.StatusForbidden},
		{"127.0.0.1:8080", "https://mesh.example.com", http.StatusForbidden}, // a proxy that says another Host
	} {
		r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		r.Host = test.host
		if test.origin != "" {
			r.Header.Set("Origin", test.origin)
		}
		if h.ServeHTTP(w, r); w.Code != test.want {
			t.Errorf("host %q, origin %q: %d, want %d", test.host, test.origin, w.Code, test.want)
		}
		if csp := w.Header().Get("Content-Security-Policy"); w.Code == http.StatusOK && !strings.Contains(csp, "frame-ancestors 'none'") {
			t.Errorf("pages of others may show this one in a frame: %q", csp)
		}
	}
}

func TestParseOutside(t *testing.T) {
	for _, text := range []string{"", "mesh.example.com", "ftp://mesh.example.com", "https://mesh.example.com/isthmus", "https://a@mesh.example.com", "https://", "https://mesh.example.com/?a=b", "https://mesh.example.com/#a", ":"} {
		if o, err := ParseOutside(text); err == nil {
			t.Errorf("%q is taken as %v", text, o)
		}
	}
	none := Outside{}
	if got := none.origin(""); got != "" {
		t.Errorf("without a proxy a request without a Host is one from %q", got)
	}
}
