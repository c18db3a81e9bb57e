package vault

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
)

func TestCreateIgnoresStaleReads(t *testing.T) {
	key, err := ca.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	version := map[string]string{"public_key": string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))}
	for _, c := range []struct {
		why        string
		describes  bool // the response to the rotation has the key
		staleReads int32
		want       string
	}{
		{"the response names the version", true, 100, "transit/root:2"},
		{"an older server catches up", false, 2, "transit/root:2"},
		{"an older server stays behind", false, 100, ""},
	} {
		var reads atomic.Int32
		id, _, err := transitAt(t, func(w http.ResponseWriter, r *http.Request) {
			latest := 2
			if r.Method == http.MethodGet && reads.Add(1) <= c.staleReads {
				latest = 1
			} else if r.Method != http.MethodGet && !c.describes {
				w.WriteHeader(http.StatusNoContent)
				return
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"data": map[string]any{
				"type": "ecdsa-p256", "latest_version": latest, "keys": map[string]any{fmt.Sprint(latest): version},
			}})
		}).Create(t.Context())
		if id != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: key %q and error %v, want %q", c.why, id, err, c.want)
		}
	}
}

func TestOnlyLagIsRetried(t *testing.T) {
	for _, c := range []struct {
		status   int
		message  string
		requests int32
	}{
		{http.StatusPreconditionFailed, "required index state not present", 2},
		{http.StatusInternalServerError, "requested version for signing is higher than the latest key version", 2},
		{http.StatusForbidden, "permission denied", 1},
	} {
		var requests atomic.Int32
		_, err := transitAt(t, func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) == 1 {
				http.Error(w, fmt.Sprintf(`{"errors":[%q]}`, c.message), c.status)
				return
			}
			_, _ = w.Write([]byte(`{"data":{"signature":"vault:v2:AAAA"}}`))
		}).Sign(t.Context(), "transit/root:2", make([]byte, 32))
		if requests.Load() != c.requests || (err == nil) != (c.requests == 2) {
			t.Errorf("%s: %d requests and error %v, want %d", c.message, requests.Load(), err, c.requests)
		}
	}
}

func TestOnlyAnInvalidPKIRequestIsARejection(t *testing.T) {
	for status, want := range map[int]bool{http.StatusBadRequest: true, http.StatusForbidden: false, http.StatusServiceUnavailable: false} {
		client := transitAt(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"errors":["no"]}`, status) }).Client
		client.options.PKI = "pki"
		if _, err := (PKI{client}).Issue(t.Context(), crosscert.Request{}); errors.As(err, new(crosscert.Rejection)) != want {
			t.Errorf("status %d: error %v, want a rejection: %v", status, err, want)
		}
		client.options.TokenFile, client.options.KubernetesTokenFile = "", client.options.TokenFile
		client.options.KubernetesMount = "kubernetes"
		_, err := PKI{client}.Issue(t.Context(), crosscert.Request{})
		if err == nil || !strings.Contains(err.Error(), "login") || errors.As(err, new(crosscert.Rejection)) {
			t.Errorf("status %d for the login: error %v, want one that is retried", status, err)
		}
	}
}

func TestTokenWarnsBeforeItsFinalExpiry(t *testing.T) {
	const hour, day = 3600, 24 * 3600
	now := time.Now()
	for _, c := range []struct {
		why  string
		l    lease
		want health.Status // empty: no known expiry
	}{
		{"never expires", lease{}, ""},
		{"periodic", lease{Renewable: true, First: 3 * day, Left: 3 * day}, ""},
		{"not renewable, new", lease{First: 30 * day, Left: 29 * day}, health.OK},
		{"not renewable, old", lease{First: 30 * day, Left: day}, health.Warn},
		{"near the auth method's maximum", lease{Renewable: true, First: 32 * day, Left: 4 * day}, health.Warn},
		{"far from its own maximum", lease{Renewable: true, Created: now.Unix(), First: hour, Left: hour, Max: 90 * day}, health.OK},
		{"near its own maximum", lease{Renewable: true, Created: now.Unix() - 85*day, First: hour, Left: hour, Max: 90 * day}, health.Warn},
	} {
		var got health.Status
		for _, r := range c.l.expiry(now) {
			got = r.Status(now)
		}
		if got != c.want {
			t.Errorf("%s: status %q, want %q", c.why, got, c.want)
		}
	}
}
