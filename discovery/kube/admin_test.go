package kube

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
)

// authenticationAPI is an API server that responds to POSTs at the given paths with a kind and its status, and forbids
// everything else. Requests other than SelfSubjectReviews must name one of our audiences.
func authenticationAPI(t *testing.T, responses map[string][2]string) *Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		response, ok := responses[r.URL.Path]
		if !ok || r.Method != http.MethodPost || response[0] != "SelfSubjectReview" && !strings.Contains(string(body), ".isthmus.dev") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion":"authentication.k8s.io/v1","kind":%q,"status":%s}`, response[0], response[1])
	}))
	t.Cleanup(server.Close)
	c, err := newClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAdminIdentity(t *testing.T) {
	const self, tokens = "/apis/authentication.k8s.io/v1/selfsubjectreviews", "/api/v1/namespaces/isthmus-system/serviceaccounts/isthmus-admin/token"
	alice := [2]string{"SelfSubjectReview", `{"userInfo":{"username":"alice"}}`}
	if user, token := authenticationAPI(t, map[string][2]string{self: alice}).AdminIdentity(t.Context()); user != "alice" || token != "" {
		t.Errorf("without the permission: user %q, token %q", user, token)
	}
	permitted := authenticationAPI(t, map[string][2]string{self: alice, tokens: {"TokenRequest", `{"token":"t"}`}})
	if user, token := permitted.AdminIdentity(t.Context()); user != "alice" || token != "t" {
		t.Errorf("with the permission: user %q, token %q", user, token)
	}
}

func TestReviewAdmin(t *testing.T) {
	const account = "system:serviceaccount:isthmus-system:isthmus-admin"
	status := func(authenticated bool, audience, user string) string {
		return fmt.Sprintf(`{"authenticated":%v,"audiences":[%q],"user":{"username":%q,"extra":{%q:["JTI=1"]}}}`, authenticated, audience, user, credentialID)
	}
	for _, tt := range []struct{ reason, status, want string }{
		{"valid", status(true, adminAudience, account), "JTI=1"},
		{"not authenticated", status(false, adminAudience, account), ""},
		{"an authenticator that ignores audiences", status(true, "https://kubernetes.default.svc", account), ""},
		{"an account of the same name elsewhere", status(true, adminAudience, "system:serviceaccount:shop:isthmus-admin"), ""},
	} {
		c := authenticationAPI(t, map[string][2]string{"/apis/authentication.k8s.io/v1/tokenreviews": {"TokenReview", tt.status}})
		if got, err := c.ReviewAdmin(t.Context(), "t"); got != tt.want || (err == nil) != (tt.want != "") {
			t.Errorf("%s: %q, %v; want %q", tt.reason, got, err, tt.want)
		}
	}
}
