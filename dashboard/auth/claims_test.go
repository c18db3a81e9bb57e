package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"isthmus.dev/isthmus/api/rpc/scope"
)

type object = map[string]any

const accessToken = "opaque-access-token"

// companyProvider issues an ID token with the given claims for the subject "ann". userinfo serves that endpoint.
func companyProvider(t *testing.T, key *rsa.PrivateKey, claims object, userinfo http.HandlerFunc) *OIDC {
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	p := provider{key: key, OIDC: &OIDC{
		Issuer: server.URL, ClientID: "isthmus", ClientSecret: func() string { return "current" },
		UsernameClaim: "email", GroupsClaim: "groups", Prefix: "oidc:", Client: server.Client(),
	}}
	claims["sub"] = "ann"
	if claims["_claim_names"] != nil {
		claims["_claim_sources"] = object{"src1": object{"endpoint": server.URL + "/elsewhere"}}
	}
	mux.Handle("/keys", &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: "RS256"}}})
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		at := server.URL
		respond(w, object{"issuer": at, "token_endpoint": at + "/token", "jwks_uri": at + "/keys", "userinfo_endpoint": at + "/userinfo"})
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != "current" {
			t.Errorf("the client secret is %q", secret)
		}
		respond(w, object{"access_token": accessToken, "id_token": p.token(claims)})
	})
	mux.HandleFunc("/userinfo", func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer "+accessToken || userinfo == nil {
			t.Errorf("unexpected userinfo request with %q", got)
			return
		}
		userinfo(w, r)
	})
	mux.HandleFunc("/elsewhere", func(http.ResponseWriter, *http.Request) { t.Error("the dashboard followed a reference or a redirect") })
	return p.OIDC
}

func serves(claims object) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { respond(w, claims) }
}

// signIn returns the namespaces that the provider's user sees, or "rejected", and the log.
func signIn(t *testing.T, o *OIDC) (sees, log string) {
	var lines strings.Builder
	s := New(Config{OIDC: o, Log: slog.New(slog.NewTextHandler(&lines, nil)), Grants: []Grant{
		must(ParseGrant("view:team=shop")), {Permission: "view", Name: "ann@example.com", ForUser: true, Namespaces: scope.Of("own")},
	}})
	id, err := s.exchange(httptest.NewRequestWithContext(t.Context(), http.MethodGet, site+CallbackPath+"?code=c", nil), url.Values{})
	if err != nil {
		return "rejected", lines.String()
	}
	viewer := must(s.permissions(t.Context(), id))
	return strings.Join(viewer.View.Namespaces(), ","), lines.String()
}

func TestSignInCombinesIDTokenAndUserinfo(t *testing.T) {
	const ann = "ann@example.com"
	key, team := must(rsa.GenerateKey(rand.Reader, 2048)), []string{"team"}
	whole := serves(object{"sub": "ann", "email": ann, "email_verified": true, "groups": team})
	bare := serves(object{"sub": "ann"})
	for _, c := range []struct {
		why       string
		token     object // the email address is ann's unless it is set here
		userinfo  http.HandlerFunc
		sees, log string
	}{
		{"a complete token needs no userinfo", object{"email_verified": true, "groups": team}, nil, "own,shop", ""},
		{"a thin token", object{}, whole, "own,shop", ""},
		{"a token without an address", object{"email": nil}, whole, "own,shop", ""},
		{"the token's groups take precedence", object{"groups": []string{}}, whole, "own", ""},
		{"the token's denial takes precedence", object{"email_verified": false}, whole, "rejected", "not verified"},
		{"userinfo denies the address", object{}, serves(object{"sub": "ann", "email": ann, "email_verified": false}), "rejected", "verified"},
		{"no claim verifies the address", object{"groups": team}, bare, "shop", "email_verified is missing"},
		{"userinfo verifies another address", object{}, serves(object{"sub": "ann", "email": "b@c", "email_verified": true}), "", "missing"},
		{"the token verifies no address", object{"email": nil, "email_verified": true}, serves(object{"sub": "ann", "email": ann}), "", ""},
		{"a group is no user", object{"email": "b@c", "email_verified": true, "groups": ann}, nil, "", ""},
		{"a user is no group", object{"email": "team", "email_verified": true}, bare, "", ""},
		{"another subject", object{}, serves(object{"sub": "bob", "groups": team}), "", "subject differs"},
		{"an oversized response", object{}, serves(object{"sub": "ann", "groups": team, "x": strings.Repeat("x", 1<<20)}), "", "too large"},
		{"a redirect", object{}, http.RedirectHandler("/elsewhere", http.StatusFound).ServeHTTP, "", "302"},
		{"an error that quotes the token", object{"email_verified": true}, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "invalid: "+accessToken, http.StatusUnauthorized)
		}, "own", "401"},
		{"an overage", object{"_claim_names": object{"groups": "src1"}}, bare, "", "200 groups"},
		{"an overage without a reference", object{"hasgroups": true}, bare, "", "200 groups"},
	} {
		t.Run(c.why, func(t *testing.T) {
			sees, log := signIn(t, companyProvider(t, key, c.token, c.userinfo))
			if sees != c.sees || !strings.Contains(log, c.log) || strings.Contains(log, accessToken) {
				t.Errorf("the user sees %q, want %q; the log must have %q and no token:\n%s", sees, c.sees, c.log, log)
			}
		})
	}
}

func TestEveryProviderRequestUsesTheProxy(t *testing.T) {
	var paths sync.Map
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { paths.Store(r.In.URL.Path, true) }})
	defer proxy.Close()
	o := companyProvider(t, must(rsa.GenerateKey(rand.Reader, 2048)), object{}, serves(object{"sub": "ann", "groups": "team"}))
	o.Client = must(HTTPClient(""))
	transport, ok := o.Client.Transport.(*http.Transport)
	if !ok || transport.Proxy == nil {
		t.Fatal("the client ignores HTTPS_PROXY")
	}
	transport.Proxy = http.ProxyURL(must(url.Parse(proxy.URL))) // the environment's proxy never applies to loopback
	if sees, log := signIn(t, o); sees != "shop" {
		t.Errorf("the user sees %q:\n%s", sees, log)
	}
	for _, path := range []string{"/.well-known/openid-configuration", "/token", "/keys", "/userinfo"} {
		if _, ok := paths.Load(path); !ok {
			t.Errorf("%s bypassed the proxy", path)
		}
	}
}

func TestAPIServerReviewsIDTokensOfOtherClients(t *testing.T) {
	var rules atomic.Pointer[[]string]
	rules.Store(&[]string{})
	p := newProvider(t)
	s := New(Config{Kubernetes: apiServer(t, &rules), OIDC: p.OIDC})
	kubectl := p.token(object{"aud": "kubectl"})
	for token, want := range map[string]string{
		kubectl + "@api": kubectl, // the stand-in accepts it, and uses it as the name
		kubectl:          "",
		p.token(object{"aud": []string{"kubectl", "isthmus"}}): "ann@example.com",
	} {
		if got, err := withBearer(s, token); got.Name != want || (err != nil) != (want == "") {
			t.Errorf("the user is %.30q, %v; want %.30q", got.Name, err, want)
		}
	}
}

func TestAccessTokenIsNotSentInPlaintext(t *testing.T) {
	for _, c := range []struct {
		issuer, endpoint string
		want             bool
	}{
		{"https://login.test", "https://graph.test/userinfo", true},
		{"https://login.test", "http://login.test/userinfo", false},
		{"http://localhost:9000/realm", "http://localhost:9000/userinfo", true},
		{"http://localhost:9000", "http://localhost:900/userinfo", false},
	} {
		if got := (&OIDC{Issuer: c.issuer}).mayReceiveToken(c.endpoint); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
