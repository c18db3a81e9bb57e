//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// TestWhatRequestsBring: tokens, a server that decides and limits let callers in or not, from the cluster itself and from another. North's
// reviews are those that answer east.
func TestWhatRequestsBring(t *testing.T) {
	t.Parallel()
	d := up(t)
	t.Run("tokens", func(t *testing.T) { bringsToken(t, d) })
	t.Run("a server that decides", func(t *testing.T) { asksDoorman(t, d) })
	t.Run("limits", func(t *testing.T) { counted(t, d) })
}

// answered waits until every cluster of two gets one status for a request.
func (d *demo) answered(t *testing.T, why, path, status string, args ...string) {
	t.Helper()
	for from, host := range map[string]string{"north": "reviews.shop.svc.cluster.local", "east": "reviews" + domain} {
		eventually(t, 20*time.Second, func() string {
			if got := d.call(t, from, host+path, args...); got.ByCode[status] != got.Requests {
				return fmt.Sprintf("%s, from %s: %v, want %s", why, from, got, status)
			}
			return ""
		})
	}
}

func bringsToken(t *testing.T, d *demo) {
	bank, thief, other := fakes.NewIssuer(t, "a"), fakes.NewIssuer(t, "a"), fakes.NewIssuer(t, "b")
	d.apply(t, "north", security("RequestAuthentication", "shop", "bank", fmt.Sprintf("{selector: {matchLabels: {app: reviews}}, jwtRules: [{issuer: bank, audiences: [web], jwks: '%s'}]}", fakes.IssuerKeys(bank)))+
		security("AuthorizationPolicy", "shop", "claims", `{selector: {matchLabels: {app: reviews}}, action: DENY, rules: [
			{to: [{operation: {paths: [/known]}}], from: [{source: {notRequestPrincipals: [bank/joe]}}]},
			{to: [{operation: {paths: [/staff]}}], when: [{key: "request.auth.claims[groups]", notValues: [staff]}]}]}`))
	d.removeAtEnd(t, "north", "RequestAuthentication", "bank")
	d.removeAtEnd(t, "north", "AuthorizationPolicy", "claims")
	with := func(i *fakes.Issuer, more map[string]any) []string {
		claims := map[string]any{"iss": "bank", "sub": "joe", "aud": "web", "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{"staff"}}
		maps.Copy(claims, more)
		return []string{"--header", "authorization=Bearer " + i.Token(claims)}
	}
	d.answered(t, "without a token, where a principal is asked for", "/known", "403")
	d.answered(t, "without a token", "/", "200")
	d.answered(t, "a good one", "/known", "200", with(bank, nil)...)
	d.answered(t, "a wrong one", "/", "401", "--header", "authorization=Bearer wrong")
	d.answered(t, "an unknown key", "/", "401", with(other, nil)...)
	d.answered(t, "the key of somebody else", "/", "401", with(thief, nil)...)
	d.answered(t, "one that has expired", "/", "401", with(bank, map[string]any{"exp": time.Now().Add(-time.Hour).Unix()})...)
	d.answered(t, "another audience", "/", "403", with(bank, map[string]any{"aud": "tv"})...)
	d.answered(t, "a claim", "/staff", "200", with(bank, nil)...)
	d.answered(t, "another claim", "/staff", "403", with(bank, map[string]any{"groups": "guests"})...)
}

func asksDoorman(t *testing.T, d *demo) {
	doorman := d.workload(t, "north", "doorman", "--name", "doorman-1", "-n", "shop", "--service", "doorman", "--port", "http:8000", "--", program(t), ":8000")
	doorman.says(t, "runs in north")
	d.apply(t, "north", `---
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {extensionProviders: [{name: doorman, envoyExtAuthzHttp: {service: doorman.shop.svc.cluster.local, port: 8000, timeout: 10s, includeRequestHeadersInCheck: [x-word]}}]}
`+security("AuthorizationPolicy", "shop", "ask", "{selector: {matchLabels: {app: reviews}}, action: CUSTOM, provider: {name: doorman}, rules: [{to: [{operation: {paths: [/door]}}]}]}"))
	d.removeAtEnd(t, "north", "AuthorizationPolicy", "ask")
	word := []string{"--header", "x-word=please"}
	d.answered(t, "with the word", "/door", "200", word...)
	d.answered(t, "without it", "/door", "403")
	d.answered(t, "where nobody is asked", "/", "200")
	doorman.end(t, syscall.SIGTERM)
	d.answered(t, "nobody is at the door", "/door", "403", word...)
	d.answered(t, "where nobody is asked", "/", "200")
}

// counted: of the callers of each cluster exactly as many pass in an hour as a limit says.
func counted(t *testing.T, d *demo) {
	const host = "counted.shop.svc.clusterset.local:8000"
	d.workload(t, "north", "mirror", "--name", "counted-1", "-n", "shop", "--service", "counted", "--port", "http:8000", "--export", "--", program(t), ":8000", "counted").says(t, "runs in north")
	d.apply(t, "north", `---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: counted, namespace: shop}
spec:
  selector: {matchLabels: {app: counted}}
  limits:
  - {requests: 1, unit: HOUR, match: {paths: [/there]}, per: [{peerCluster: true}]}
  - {requests: 7, unit: HOUR, match: {paths: [/counted]}, per: [{peerCluster: true}]}
`)
	d.removeAtEnd(t, "north", "RateLimit", "counted")
	for _, from := range []string{"north", "east"} {
		eventually(t, 20*time.Second, func() string { // both limits come at once
			if got := d.call(t, from, host+"/there"); got.ByCode["429"] != 1 {
				return got.String()
			}
			return ""
		})
		if got := d.call(t, from, host+"/counted", "--count", "40", "--concurrency", "4"); got.ByCode["200"] != 7 || got.ByCode["429"] != 33 {
			t.Errorf("from %s: %v, want 7 of 40", from, got)
		}
	}
}
