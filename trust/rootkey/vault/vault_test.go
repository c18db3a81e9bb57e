package vault

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rootkey"
)

// These tests cover responses that a real Vault does not send. Package test/rootkey uses a real one.

func transitAt(t *testing.T, handler http.HandlerFunc) Transit {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("from-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return Transit{New(rootkey.VaultOptions{Address: server.URL, TokenFile: file, TransitKeys: []string{"transit/root"}})}
}

func TestTokenGoesOnlyToTheConfiguredAddress(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server got a request") }))
	defer other.Close()
	for _, name := range []string{"VAULT_ADDR", "VAULT_AGENT_ADDR", "VAULT_PROXY_ADDR"} {
		t.Setenv(name, other.URL)
	}
	t.Setenv("VAULT_TOKEN", "from-environment")
	t.Setenv("VAULT_NAMESPACE", "from-environment")
	transit := transitAt(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Vault-Token") != "from-file" || r.Header.Get("X-Vault-Namespace") != "" {
			t.Errorf("headers %v", r.Header)
		}
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	})
	if _, err := transit.Sign(t.Context(), "transit/root:1", make([]byte, 32)); !strings.Contains(hint.Of(err), "active node") {
		t.Errorf("got %v, want an error about the redirect", err)
	}
}

func TestReferenceSelectsOnlyAVersionOfAConfiguredKey(t *testing.T) {
	transit := transitAt(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("request for %s", r.URL) })
	for _, id := range []string{"transit/other:1", "pki/role:1", "transit/root", "transit/root:0", "transit/root:latest"} {
		if _, err := transit.Sign(t.Context(), id, make([]byte, 32)); err == nil {
			t.Errorf("%s was accepted", id)
		}
	}
}

func TestUnexpectedResponsesAreErrors(t *testing.T) {
	for _, body := range []string{
		"", "<html>", `{"data":{"signature":7}}`, `{"data":{"signature":"vault:v2:AAAA"}}`,
		`{"data":{"type":"ecdsa-p256","latest_version":2,"keys":{}}}`,
		`{"data":{"signature":"vault:v1:AAAA","padding":"` + strings.Repeat("a", maxResponse) + `"}}`,
	} {
		transit := transitAt(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) })
		_, signErr := transit.Sign(t.Context(), "transit/root:1", make([]byte, 32))
		if _, _, createErr := transit.Create(t.Context()); signErr == nil || createErr == nil {
			t.Errorf("%.60q: Sign returned %v, Create %v", body, signErr, createErr)
		}
	}
}
