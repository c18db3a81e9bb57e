package kubelist

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

func TestRemoteSecretsAreListedOnlyByName(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/namespaces/istio-system/secrets" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if !strings.HasPrefix(r.Header.Get("Accept"), "application/json;as=Table") || r.FormValue("includeObject") != "None" ||
			r.FormValue("labelSelector") != "istio/multiCluster=true" && r.FormValue("fieldSelector") != "metadata.name=cacerts" {
			t.Errorf("the request is for more than names: %s %v", r.URL, r.Header)
		}
		_, _ = io.WriteString(w, `{"kind": "Table", "rows": [{"cells": ["to-west", "Opaque", 1, "2d"]}]}`)
	}))
	defer server.Close()
	c := Client{At: command.Kubernetes{Kubeconfig: filepath.Join(t.TempDir(), "config"), Context: "a"}}
	config := "clusters: [{name: a, cluster: {server: '" + server.URL + "'}}]\ncontexts: [{name: a, context: {cluster: a}}]"
	if err := os.WriteFile(c.At.Kubeconfig, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := c.istioSecrets(t.Context(), "istio-system"); err != nil || !strings.Contains(fmt.Sprint(got), "name:to-west") {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := c.istioSecrets(t.Context(), "closed"); err == nil {
		t.Errorf("a denied request yields %v", got)
	}
}
