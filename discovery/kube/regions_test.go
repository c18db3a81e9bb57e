package kube

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"k8s.io/client-go/rest"
)

func TestNodeRegionsAreDistinctAndIgnoreUnlabelledNodes(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/nodes" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadataList", "items": [
			{"metadata": {"name": "a", "labels": {"topology.kubernetes.io/region": "us"}}},
			{"metadata": {"name": "b", "labels": {"topology.kubernetes.io/region": "eu"}}},
			{"metadata": {"name": "c", "labels": {"topology.kubernetes.io/region": "us"}}},
			{"metadata": {"name": "d", "labels": {"topology.kubernetes.io/region": ""}}},
			{"metadata": {"name": "e"}}]}`)
	}))
	defer server.Close()
	c, err := newClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.NodeRegions(t.Context()); err != nil || !slices.Equal(got, []string{"eu", "us"}) {
		t.Errorf("NodeRegions() = %q, %v; want eu and us", got, err)
	}
}
