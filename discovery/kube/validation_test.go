package kube

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
)

func TestTrustWebhookUpdatesBothConfigurations(t *testing.T) {
	for _, c := range []struct {
		why    string
		status int // of a request for the validating webhook
		want   []string
		fails  bool
	}{
		{"both are installed", http.StatusOK, []string{WebhookName, validationName}, false},
		{"the validating webhook was deleted", http.StatusNotFound, []string{WebhookName}, false},
		{"the chart is of an earlier release", http.StatusForbidden, []string{WebhookName}, false},
		{"the API server fails", http.StatusInternalServerError, []string{WebhookName}, true},
	} {
		written := make(chan string, 2)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name := path.Base(r.URL.Path)
			if name == validationName && c.status != http.StatusOK {
				w.WriteHeader(c.status)
				return
			}
			if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPut && strings.Count(string(body), "BEGIN CERTIFICATE") == 2 {
				written <- name
			}
			w.Header().Set("Content-Type", "application/json")
			kind := map[string]string{WebhookName: "Mutating", validationName: "Validating"}[name]
			fmt.Fprintf(w, `{"apiVersion":"admissionregistration.k8s.io/v1","kind":"%sWebhookConfiguration","webhooks":[{"name":"a"},{"name":"b"}]}`, kind)
		}))
		client, err := newClient(&rest.Config{Host: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		err = client.TrustWebhook(t.Context(), &x509.Certificate{Raw: []byte("certificate")})
		server.Close()
		var got []string
		for len(written) > 0 {
			got = append(got, <-written)
		}
		if (err != nil) != c.fails || !slices.Equal(got, c.want) {
			t.Errorf("%s: wrote %v, %v; want %v", c.why, got, err, c.want)
		}
	}
}
