package translate_test

import (
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// TestTokens: what a real Envoy makes of tokens, and of the policies that ask for them.
func TestTokens(t *testing.T) {
	parallel(t)
	l := newLab(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(r.Header) }))
	defer app.Close()
	l.apps = map[uint32]string{httpPort: strings.TrimPrefix(app.URL, "http://")}
	bank, partner, thief := fakes.NewIssuer(t, "a"), fakes.NewIssuer(t, "b"), fakes.NewIssuer(t, "a")
	rules := fmt.Sprintf(`{jwtRules: [{issuer: "https://bank.example/x", audiences: [web, app], jwks: '%s', outputPayloadToHeader: x-payload,
		outputClaimToHeaders: [{header: X-Plan, claim: plan.name}], spaceDelimitedClaims: [roles]},
		{issuer: partner, jwks: '%[2]s', fromHeaders: [{name: X-Token, prefix: "JWT "}], fromParams: [t], fromCookies: [c], forwardOriginalToken: true},
		{issuer: partner, audiences: [old], jwks: '%[2]s'}, {issuer: away, jwksUri: 'https://away.example/keys'}]}`, fakes.IssuerKeys(bank), fakes.IssuerKeys(partner))
	west := l.cluster("west", l.podIP(1))
	west.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		security("RequestAuthentication", "shop", "tokens", rules)+
		security("AuthorizationPolicy", "shop", "asks", `{action: DENY, rules: [
			{to: [{operation: {paths: [/known]}}], from: [{source: {notRequestPrincipals: ["*"]}}]},
			{to: [{operation: {paths: [/joe]}}], from: [{source: {notRequestPrincipals: ["https://bank.example/x/joe"]}}]},
			{to: [{operation: {paths: [/no-slash]}}], from: [{source: {requestPrincipals: ["partner/a/b"]}}]},
			{to: [{operation: {paths: [/web]}}], when: [{key: request.auth.audiences, notValues: [web]}]},
			{to: [{operation: {paths: [/presenter]}}], when: [{key: request.auth.presenter, notValues: [web]}]},
			{to: [{operation: {paths: [/gold]}}], when: [{key: "request.auth.claims[plan][name]", notValues: ["go*"]}]},
			{to: [{operation: {paths: [/group]}}], when: [{key: "request.auth.claims[groups]", notValues: [staff]}]},
			{to: [{operation: {paths: [/role]}}], when: [{key: "request.auth.claims[roles]", notValues: [admin]}]},
			{to: [{operation: {paths: [/scope]}}], when: [{key: "request.auth.claims[scope]", notValues: [write]}]}]}`))
	l.server(west, 0)
	claims := func(more map[string]any) map[string]any {
		all := map[string]any{"iss": "https://bank.example/x", "sub": "joe", "aud": "web", "exp": time.Now().Add(time.Hour).Unix(), "plan": map[string]any{"name": "gold"},
			"groups": []string{"all", "staff"}, "roles": "user admin", "scope": "read write"}
		maps.Copy(all, more)
		return all
	}
	ofPartner := partner.Token(claims(map[string]any{"iss": "partner", "sub": "a/b"}))
	good := bank.Token(claims(nil))
	// Envoy takes a token for a minute longer than it says: this one for 10 s.
	ending := map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"exp": time.Now().Add(-50 * time.Second).Unix()}))}
	if status, _ := l.got("/", ending); status != 200 {
		t.Errorf("a token that ends soon: answered %d", status)
	}
	for _, c := range []struct {
		why, path string
		headers   map[string]string
		status    int
	}{
		{"without a token", "/", nil, 200},
		{"without a token, where a principal is asked for", "/known", nil, 403},
		{"a good one", "/known", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"the parameter that is looked at without any place", "/known?access_token=" + good, nil, 200},
		{"a key of somebody else's with the same name", "/", map[string]string{"Authorization": "Bearer " + thief.Token(claims(nil))}, 401},
		{"another audience", "/", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"aud": "tv"}))}, 403},
		{"one that has expired", "/", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}))}, 401},
		{"an issuer whom nobody knows", "/", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"iss": "x"}))}, 401},
		{"an issuer with the key of another", "/", map[string]string{"X-Token": "JWT " + bank.Token(claims(map[string]any{"iss": "partner"}))}, 401},
		{"an issuer whose keys never came", "/", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"iss": "away"}))}, 401},
		{"no token at all", "/", map[string]string{"Authorization": "Bearer nonsense"}, 401},
		{"another scheme", "/", map[string]string{"Authorization": "Basic eDp5"}, 200},
		{"a header field of its own", "/known", map[string]string{"X-Token": "JWT " + ofPartner}, 200},
		{"a parameter of its own", "/known?t=" + ofPartner, nil, 200},
		{"a cookie", "/known", map[string]string{"Cookie": "a=b; c=" + ofPartner}, 200},
		{"the same issuer by another rule", "/known", map[string]string{"Authorization": "Bearer " + partner.Token(claims(map[string]any{"iss": "partner", "aud": "old"}))}, 200},
		{"and by that rule another audience", "/known", map[string]string{"Authorization": "Bearer " + ofPartner}, 403},
		{"its principal", "/joe", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"that of somebody else", "/joe", map[string]string{"X-Token": "JWT " + ofPartner}, 403},
		{"a subject with a slash, which is kept out", "/no-slash", map[string]string{"X-Token": "JWT " + ofPartner}, 403},
		{"its audience", "/web", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"not that audience", "/web", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"aud": []string{"app"}}))}, 403},
		{"its presenter", "/presenter", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"azp": "web"}))}, 200},
		{"another presenter", "/presenter", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"azp": "tv"}))}, 403},
		{"a claim in a claim", "/gold", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"another one", "/gold", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"plan": map[string]any{"name": "silver"}}))}, 403},
		{"one of a list", "/group", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"none of a list", "/group", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"groups": []string{"staffs"}}))}, 403},
		{"one of several words", "/role", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"one of several scopes", "/scope", map[string]string{"Authorization": "Bearer " + good}, 200},
		{"none of them", "/scope", map[string]string{"Authorization": "Bearer " + bank.Token(claims(map[string]any{"scope": "read writes"}))}, 403},
	} {
		if status, _ := l.got(c.path, c.headers); status != c.status {
			t.Errorf("%s: %s answered %d, want %d", c.why, c.path, status, c.status)
		}
	}
	forged := map[string]string{"Authorization": "Bearer " + good, "X-Payload": "forged", "X-Plan": "forged"}
	if _, h := l.got("/", forged); h.Get("X-Plan") != "gold" || len(h["X-Payload"]) != 1 || h.Get("X-Payload") == "forged" || h.Get("Authorization") != "" {
		t.Errorf("the application got %v", h)
	}
	if _, h := l.got("/", map[string]string{"X-Token": "JWT " + ofPartner, "X-Payload": "forged", "X-Plan": "forged"}); h.Get("X-Payload") != "" || h.Get("X-Plan") != "" || h.Get("X-Token") == "" {
		t.Errorf("with the token of the other issuer the application got %v", h)
	}
	if _, h := l.got("/", map[string]string{"X-Payload": "forged", "X-Plan": "forged"}); h.Get("X-Payload") != "" || h.Get("X-Plan") != "" {
		t.Errorf("without a token the application got %v", h)
	}
	if got := l.knockAt(fmt.Sprintf("https://%s:%d/?access_token=x", l.podIP(1), httpPort), mesh.SNI(8080, "", reviews.LocalHost()), []string{id("east", "shop", "a")}); got != "401" {
		t.Errorf("a sidecar of another cluster with a wrong token is answered %s", got)
	}
	other := bank.Token(claims(map[string]any{"aud": "tv"}))
	if got := l.knockAt(fmt.Sprintf("https://%s:%d/?access_token=%s", l.podIP(1), httpPort, other), mesh.SNI(8080, "", reviews.LocalHost()), []string{id("east", "shop", "a")}); got != "403" {
		t.Errorf("one with a token for another audience is answered %s, which is for good", got)
	}
	for deadline := time.Now().Add(100 * time.Second); ; time.Sleep(100 * time.Millisecond) { // ten times the figure
		if status, _ := l.got("/", ending); status == 401 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("a token that was good is taken after its end")
		}
	}
}

// TestNobodysKey: the key that stands for none is what hashing gives, so nobody chose it.
func TestNobodysKey(t *testing.T) {
	curve := elliptic.P256().Params()
	for n := 0; ; n++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "isthmus: nobody has this key %d", n))
		x := new(big.Int).SetBytes(sum[:])
		y := new(big.Int).Exp(x, big.NewInt(3), curve.P) // y² = x³ - 3x + b
		y.Sub(y, new(big.Int).Mul(x, big.NewInt(3))).Add(y, curve.B).Mod(y, curve.P)
		if y.ModSqrt(y, curve.P) == nil {
			continue
		}
		if text := base64.RawURLEncoding.EncodeToString(x.FillBytes(make([]byte, 32))); !strings.Contains(NobodysKey, text) {
			t.Errorf("%s has not x %s", NobodysKey, text)
		}
		return
	}
}

// got sends a request to the first pod in clear text and gives the status, and the header that the application got.
func (l *lab) got(path string, headers map[string]string) (int, http.Header) {
	l.t.Helper()
	req, err := http.NewRequest("GET", fmt.Sprintf("http://%s:%d%s", l.podIP(1), httpPort, path), nil)
	if err != nil {
		l.t.Fatal(err)
	}
	for name, value := range headers {
		req.Header.Set(name, value)
	}
	resp, err := l.http.Do(req)
	if err != nil {
		l.t.Fatal(err)
	}
	defer resp.Body.Close()
	header := http.Header{}
	_ = json.NewDecoder(resp.Body).Decode(&header)
	return resp.StatusCode, header
}
