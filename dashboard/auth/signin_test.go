package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"isthmus.dev/isthmus/api/rpc/scope"
)

const site = "https://mesh.example.com"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// provider is an OIDC provider whose token endpoint uses the authorization code as the nonce.
type provider struct {
	*OIDC
	key *rsa.PrivateKey
}

func newProvider(t *testing.T) provider {
	p := provider{key: must(rsa.GenerateKey(rand.Reader, 2048))}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: p.key.Public(), KeyID: "k", Algorithm: "RS256"}}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			keys.ServeHTTP(w, r)
			return
		}
		respond(w, map[string]string{"access_token": "unused", "id_token": p.token(map[string]any{"nonce": r.FormValue("code")})})
	}))
	t.Cleanup(server.Close)
	keys.SetIssuer(server.URL)
	p.OIDC = &OIDC{Issuer: server.URL, ClientID: "isthmus", UsernameClaim: "email", GroupsClaim: "groups", Client: server.Client()}
	return p
}

func (p provider) token(changes map[string]any) string {
	claims := map[string]any{"iss": p.Issuer, "aud": "isthmus", "exp": time.Now().Add(time.Hour).Unix(), "email": "ann@example.com"}
	maps.Copy(claims, changes)
	return oidctest.SignIDToken(p.key, "k", "RS256", string(must(json.Marshal(claims))))
}

func withBearer(s *Service, token string) (scope.Viewer, error) {
	r := httptest.NewRequest("GET", site, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	return s.Authenticate(r)
}

func TestInvalidIDTokensAreRejected(t *testing.T) {
	p := newProvider(t)
	s := New(Config{OIDC: p.OIDC, Grants: []Grant{must(ParseGrant("view:cn=a,o=b=shop"))}})
	valid := p.token(map[string]any{"groups": []string{"cn=a,o=b"}})
	if viewer, err := withBearer(s, valid); err != nil || viewer != (scope.Viewer{Name: "ann@example.com", View: scope.Of("shop")}) {
		t.Fatalf("a valid token: %+v, %v", viewer, err)
	}
	for why, token := range map[string]string{
		"forged":           provider{p.OIDC, must(rsa.GenerateKey(rand.Reader, 2048))}.token(nil),
		"unsigned":         base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(valid, ".")[1] + ".",
		"expired":          p.token(map[string]any{"exp": time.Now().Add(-time.Minute).Unix()}),
		"another audience": p.token(map[string]any{"aud": "grafana"}),
		"another issuer":   p.token(map[string]any{"iss": "https://other.example.com"}),
		"unverified email": p.token(map[string]any{"email_verified": false}),
		"reserved name":    p.token(map[string]any{"email": "system:admin"}),
		"oversized":        strings.Repeat("a", longestToken+1),
	} {
		if viewer, err := withBearer(s, token); !errors.Is(err, ErrUnauthenticated) {
			t.Errorf("%s: %+v, %v", why, viewer, err)
		}
	}
}

func TestSignInReturnsOnlyToThisSite(t *testing.T) {
	mux := http.NewServeMux()
	New(Config{OIDC: newProvider(t).OIDC, ExternalURL: site}).Register(mux)
	get := func(path string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest("GET", site+path, nil), httptest.NewRecorder()
		for _, c := range cookies {
			r.AddCookie(c)
		}
		mux.ServeHTTP(w, r)
		return w
	}
	for link, want := range map[string]string{
		"/service/shop/reviews?at=1&q=a%2Fb": "/service/shop/reviews?at=1&q=a%2Fb",
		"https://evil.example.com/":          "/", "//evil.example.com": "/", `/\evil.example.com`: "/", "/\t/evil.example.com": "/",
		"@evil.example.com": "/", ".evil.example.com": "/", "javascript:alert(1)": "/", "/x#secret=mine": "/",
	} {
		begun := get("/auth/oidc?return=" + url.QueryEscape(link))
		flow, cookie := must(url.Parse(begun.Header().Get("Location"))).Query(), must(http.ParseSetCookie(begun.Header().Get("Set-Cookie")))
		callback := CallbackPath + "?state=" + flow.Get("state") + "&code="
		if got := get(callback+flow.Get("nonce"), cookie).Header().Get("Location"); !strings.HasPrefix(got, site+want+"#secret=") {
			t.Errorf("%q returns to %q, want %q", link, got, want)
		}
		if got := get(callback + flow.Get("nonce")).Code; got != http.StatusBadRequest {
			t.Errorf("the callback in another browser has status %d", got)
		}
		if got := get(callback+"another-nonce", cookie).Header().Get("Location"); !strings.HasSuffix(got, "#failed") {
			t.Errorf("the token of another sign-in leads to %q", got)
		}
		if !cookie.Secure || !cookie.HttpOnly || !strings.HasPrefix(cookie.Name, "__Host-") {
			t.Errorf("cookie %v is not restricted to HTTPS and this host", cookie)
		}
	}
}

// apiServer reviews tokens of the form USER@AUDIENCE, and allows the actions that rules lists as "USER RESOURCE NAMESPACE".
func apiServer(t *testing.T, rules *atomic.Pointer[[]string]) *Kubernetes {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer own" || rules.Load() == nil {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if r.URL.Path == "/api/v1/namespaces" {
			respond(w, json.RawMessage(`{"items":[{"metadata":{"name":"shop"}},{"metadata":{"name":"vault"}}]}`))
			return
		}
		var review struct {
			Spec struct {
				Token, User        string
				Audiences, Groups  []string
				ResourceAttributes struct{ Namespace, Resource string }
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			t.Error(err)
		}
		spec := review.Spec
		user, audience, _ := strings.Cut(spec.Token, "@")
		rule := spec.User + " " + spec.ResourceAttributes.Resource + " " + spec.ResourceAttributes.Namespace
		respond(w, map[string]any{"status": map[string]any{
			"authenticated": audience == append(spec.Audiences, "api")[0], "audiences": []string{audience},
			"user":    map[string]string{"username": user},
			"allowed": slices.Contains(*rules.Load(), rule) || slices.Contains(spec.Groups, "system:masters"),
		}})
	}))
	t.Cleanup(server.Close)
	k := &Kubernetes{URL: server.URL, Client: server.Client(), TokenFile: filepath.Join(t.TempDir(), "token")}
	if err := os.WriteFile(k.TokenFile, []byte("own\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return k
}

func TestRBACDecidesPermissions(t *testing.T) {
	var rules atomic.Pointer[[]string]
	rules.Store(&[]string{"ann pods shop", "ann taps shop", "ann taps vault", "ann routes shop", "root pods "})
	now, p := time.Now(), newProvider(t)
	s := New(Config{Kubernetes: apiServer(t, &rules), OIDC: p.OIDC, Now: func() time.Time { return now }})
	ann := scope.Viewer{Name: "ann", View: scope.Of("shop"), Tap: scope.Of("shop")}
	for token, want := range map[string]scope.Viewer{
		"ann@" + Audience: ann, "ann@api": ann, "root@api": {Name: "root", View: scope.All()}, "ann@vault": {}, "forged": {},
		p.token(map[string]any{"groups": "system:masters"}): {Name: "ann@example.com"},
	} {
		if got, err := withBearer(s, token); got != want || errors.Is(err, ErrUnauthenticated) != (want.Name == "") {
			t.Errorf("%.30s: %+v, %v; want %+v", token, got, err, want)
		}
	}
	if got, err := s.permissions(t.Context(), identity{Name: "ann"}); err != nil || got.Write != scope.Of("shop") {
		t.Errorf("a session: %+v, %v", got, err)
	}
	rules.Store(&[]string{})
	now = now.Add(recheck)
	if got, err := withBearer(s, "ann@api"); err != nil || !got.View.IsEmpty() {
		t.Errorf("after the binding was deleted: %+v, %v", got, err)
	}
	rules.Store(nil)
	if got, err := s.permissions(t.Context(), identity{Name: "root"}); err == nil || !got.View.IsEmpty() {
		t.Errorf("while the API server fails: %+v, %v", got, err)
	}
}

func TestSessionsExpireAndDisplaceNoOtherUser(t *testing.T) {
	now := time.Now()
	sessions := newTable[bool](func() time.Time { return now })
	sessions.put("ann's", "ann", true, now.Add(time.Minute))
	for range 10 * mostPerUser {
		sessions.put(rand.Text(), "bob", true, now.Add(time.Hour))
	}
	if _, ok := sessions.get("ann's"); !ok || len(sessions.entries) != mostPerUser+1 {
		t.Errorf("the first session is kept: %t, among %d", ok, len(sessions.entries))
	}
	now = now.Add(time.Minute)
	if _, ok := sessions.get("ann's"); ok {
		t.Error("an expired session works")
	}
}

func TestInvalidTokensLockNobodyOut(t *testing.T) {
	var rules atomic.Pointer[[]string]
	rules.Store(&[]string{})
	p := newProvider(t)
	s := New(Config{Kubernetes: apiServer(t, &rules), OIDC: p.OIDC})
	invalid := []string{"x", provider{p.OIDC, must(rsa.GenerateKey(rand.Reader, 2048))}.token(nil), p.token(map[string]any{"exp": 1})}
	var clients sync.WaitGroup
	for i := range 300 {
		clients.Go(func() {
			if _, err := withBearer(s, invalid[i%3]); !errors.Is(err, ErrUnauthenticated) {
				t.Errorf("an invalid token: %v", err)
			}
		})
	}
	for _, when := range []string{"during", "after"} {
		for _, token := range []string{when + "@api", p.token(map[string]any{"email": when})} {
			if _, err := withBearer(s, token); err != nil {
				t.Errorf("a valid token %s the invalid ones: %v", when, err)
			}
		}
		clients.Wait()
	}
}
