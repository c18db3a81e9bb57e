package translate_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

// TestLimits: of what a limit means so many requests pass in an hour as it says, for each caller that it tells apart, and whatever else
// there is passes.
func TestLimits(t *testing.T) {
	l := newLab(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(r.Header) }))
	defer app.Close()
	l.apps = map[uint32]string{httpPort: strings.TrimPrefix(app.URL, "http://")}
	bank := fakes.NewIssuer(t, "a")
	west := l.cluster("west", podIP(1))
	west.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		security("RequestAuthentication", "shop", "bank", fmt.Sprintf("{jwtRules: [{issuer: bank, jwks: '%s'}]}", fakes.IssuerKeys(bank)))+`---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: a}
spec:
  selector: {matchLabels: {app: reviews}}
  limits:
  - {requests: 3, unit: HOUR, match: {methods: [GET, PUT], paths: [/all, "/some/*"], headers: {x-on: "y*"}}}
  - {requests: 2, unit: HOUR, match: {paths: [/user]}, per: [{header: X-User}]}
  - {requests: 2, unit: HOUR, match: {paths: [/claim]}, per: [{claim: org.name}]}
  - {requests: 2, unit: HOUR, match: {paths: [/cluster]}, per: [{peerCluster: true}]}
  - {requests: 4, unit: MINUTE, match: {paths: [/productpage]}}
  - {requests: 4, unit: HOUR, match: {paths: [/two]}}
  - {requests: 1, unit: HOUR, match: {paths: [/two]}, per: [{header: x-user}, {header: x-app}]}
`)
	l.server(west, 0)
	passed := func(n int, path string, headers ...string) (passed int) {
		all := map[string]string{}
		for i := 0; i+1 < len(headers); i += 2 {
			all[headers[i]] = headers[i+1]
		}
		for range n {
			switch status, _ := l.got(path, all); status {
			case 200:
				passed++
			case 429:
			default:
				t.Errorf("%s %v is answered %d", path, headers, status)
			}
		}
		return passed
	}
	token := func(org string) string {
		return "Bearer " + bank.Token(map[string]any{"iss": "bank", "org": map[string]any{"name": org}})
	}
	for _, c := range []struct {
		why  string
		got  int
		want int
	}{
		{"all callers together", passed(2, "/all", "x-on", "yes"), 2},
		{"and by another path of the rule, spelled differently", passed(5, "//some/a?b", "x-on", "yes"), 1},
		{"without the field", passed(5, "/all"), 5},
		{"another path", passed(5, "/other", "x-on", "yes"), 5},
		{"a user", passed(4, "/user", "x-user", "a"), 2},
		{"another user", passed(4, "/user", "x-user", "b"), 2},
		{"no user", passed(4, "/user"), 2},
		{"a claim", passed(4, "/claim", "Authorization", token("a")), 2},
		{"another claim", passed(4, "/claim", "Authorization", token("b")), 2},
		{"no claim", passed(4, "/claim"), 2},
		{"an instance of productpage, as Istio's task about rate limits has it", passed(5, "/productpage"), 4},
		{"two limits: an application of a user", passed(3, "/two", "x-user", "a", "x-app", "a"), 1},
		{"another one of his", passed(3, "/two", "x-user", "a", "x-app", "b"), 1},
	} {
		if c.got != c.want {
			t.Errorf("%s: %d passed, want %d", c.why, c.got, c.want)
		}
	}
	for _, cluster := range []string{"east", "west"} {
		got := ""
		for range 3 {
			got += l.knockAt(fmt.Sprintf("https://%s:%d/cluster", podIP(1), httpPort), mesh.SNI(8080, "", reviews.LocalHost()), []string{id(cluster, "shop", "a")}) + " "
		}
		if got != "200 200 429 " {
			t.Errorf("callers of %s are answered %s", cluster, got)
		}
	}
	if got := passed(3, "/cluster", "x-forwarded-client-cert", "URI=spiffe://north."+testFederation+"/ns/a/sa/b"); got != 2 {
		t.Errorf("of clear text, which says that it is of another cluster, %d passed", got)
	}
}
