//go:build long

package rootkey_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	authv1 "k8s.io/api/authentication/v1"

	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/rootkey"
)

func TestTokenIsRenewedAndReread(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east := m.Cluster("east")
	file, control := v.TokenFile(20*time.Second, "transit"), v.TokenFile(25*time.Second, "transit")
	options.Vault.TokenFile = file
	found(t, east, options)
	accessor := func(file string) string { return strings.TrimPrefix(filepath.Base(file), "token-") }
	until(t, "a longer-lived token to expire", func() bool { return !slices.Contains(v.List("auth/token/accessors"), accessor(control)) })
	m.Cluster("west").Join(east.Token("west"))

	v.Write("auth/token/revoke-accessor", map[string]any{"accessor": accessor(file)})
	awaitCheck(t, east, "warn", "token is valid")
	if err := os.Rename(v.TokenFile(time.Hour, "transit"), file); err != nil {
		t.Fatal(err)
	}
	awaitCheck(t, east, "ok")
	m.Cluster("north").Join(east.Token("north"))
}

// serviceAccountToken has the claims of a projected token. Vault leaves its signature to the TokenReview API.
func serviceAccountToken(account string, serial int) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Sprintf(`{"aud":["vault"],"iss":"test","jti":"%d","iat":%d,"exp":%d,"sub":"system:serviceaccount:isthmus-system:%[4]s",`+
		`"kubernetes.io":{"namespace":"isthmus-system","serviceaccount":{"name":"%[4]s","uid":"uid-1"}}}`,
		serial, time.Now().Unix()-60, time.Now().Unix()+3600, account)
	return encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(claims)) + "." + encode([]byte("signature"))
}

func TestKubernetesAuthenticationLogsInAgain(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	var valid atomic.Value // the one token that the API server accepts
	var reviews atomic.Int32
	apiServer := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review authv1.TokenReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil || r.URL.Path != "/apis/authentication.k8s.io/v1/tokenreviews" {
			http.NotFound(w, r)
			return
		}
		reviews.Add(1)
		if review.Spec.Token == valid.Load() {
			review.Status = authv1.TokenReviewStatus{Authenticated: true, Audiences: review.Spec.Audiences, User: authv1.UserInfo{
				Username: "system:serviceaccount:isthmus-system:isthmus-controlplane", UID: "uid-1",
			}}
		}
		_ = json.NewEncoder(w).Encode(review)
	})}
	listener := v.Listen()
	go func() { _ = apiServer.Serve(listener) }()
	t.Cleanup(func() { _ = apiServer.Close() })
	v.Write("sys/auth/east", map[string]any{"type": "kubernetes"})
	v.Write("auth/east/config", map[string]any{
		"kubernetes_host": "http://" + listener.Addr().String(), "disable_local_ca_jwt": true,
		"token_reviewer_jwt": serviceAccountToken("vault", 0), "kubernetes_ca_cert": string(must(os.ReadFile(v.CA))(t)),
	})
	v.Write("auth/east/role/isthmus", map[string]any{
		"bound_service_account_names": "isthmus-controlplane", "bound_service_account_namespaces": "isthmus-system",
		"audience": "vault", "token_policies": "transit", "token_ttl": "1h",
	})
	file := filepath.Join(t.TempDir(), "token")
	project := func(account string, serial int) {
		valid.Store(serviceAccountToken(account, serial))
		if err := os.WriteFile(file, []byte(valid.Load().(string)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := &options.Vault
	o.TokenFile, o.KubernetesRole, o.KubernetesMount, o.KubernetesTokenFile = "", "isthmus", "east", file
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north"))
	east := m.Cluster("east")

	project("default", 1)
	configure(east, options)
	_, err := initialize(t, east)
	wantError(t, err, rootkey.CodeUnavailable, `role "isthmus" accepts`)

	project("isthmus-controlplane", 2)
	reviews.Store(0)
	found(t, east, options)
	m.Cluster("west").Join(east.Token("west"))
	if got := reviews.Load(); got != 1 {
		t.Errorf("%d logins for a founding and a join, want 1", got)
	}

	project("isthmus-controlplane", 3)
	v.Write("sys/leases/revoke-prefix/auth/east", map[string]any{"sync": true})
	m.Cluster("north").Join(east.Token("north"))
	if got := reviews.Load(); got != 2 {
		t.Errorf("%d logins after Vault revoked the token, want 2", got)
	}
}
