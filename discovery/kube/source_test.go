package kube

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// offlineClient returns a client for tests that call a source's feeds as its reflectors do. Its server has no resources.
func offlineClient(t *testing.T) *Client {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	client, err := newClient(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func parseOne(t *testing.T, text string) *unstructured.Unstructured {
	t.Helper()
	all, err := apiservertest.Parse([]byte(text))
	if err != nil || len(all) != 1 {
		t.Fatalf("%s: %d objects, %v", text, len(all), err)
	}
	return all[0]
}

func TestEndpointsDoNotWaitForConfigurationRelist(t *testing.T) {
	relisting, release := make(chan struct{}), make(chan struct{})
	s := offlineClient(t).NewSource(SourceConfig{Logger: slog.New(slog.DiscardHandler), Send: func(_ context.Context, updates ...mesh.Update) error {
		if _, configuration := updates[0].(mesh.SetObject); configuration {
			close(relisting)
			<-release
		}
		return nil
	}})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(release)
	rule := parseOne(t, "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web, namespace: shop}, spec: {host: web}}")
	running.Go(func() {
		if err := s.connect(t.Context(), s.configuration(schema.GroupVersionResource{})).Replace([]any{rule}, ""); err != nil {
			t.Error(err)
		}
	})
	<-relisting
	for f, object := range map[*feed]any{
		s.sliceFeed(): from[discoveryv1.EndpointSlice](t, "{metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, endpoints: [{addresses: [10.0.0.1]}]}"),
		s.podFeed():   from[corev1.Pod](t, "metadata: {name: web, namespace: shop}"),
	} {
		sent := make(chan error, 1)
		running.Go(func() { sent <- s.connect(t.Context(), f).Add(object) })
		select {
		case err := <-sent:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("an event of a %T waits for the relist", object)
		}
	}
}

func TestRelistSendsOnlyChangedConfiguration(t *testing.T) {
	var sent []mesh.Update
	s := offlineClient(t).NewSource(SourceConfig{Logger: slog.New(slog.DiscardHandler), Send: func(_ context.Context, updates ...mesh.Update) error {
		sent = append(sent, updates...)
		return nil
	}})
	f := s.connect(t.Context(), s.configuration(schema.GroupVersionResource{}))
	rule := func(name, version string) any {
		return parseOne(t, "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: "+name+", namespace: shop, resourceVersion: '"+version+"'}, spec: {host: web}}")
	}
	for _, c := range []struct {
		why  string
		list []any
		want int
	}{
		{"the first list", []any{rule("a", "1"), rule("b", "2")}, 2},
		{"nothing changed", []any{rule("a", "1"), rule("b", "2")}, 0},
		{"one changed", []any{rule("a", "3"), rule("b", "2")}, 1},
		{"one is deleted", []any{rule("a", "3")}, 1},
		{"a restored etcd has it again", []any{rule("a", "3"), rule("b", "2")}, 1},
	} {
		sent = nil
		if err := f.Replace(c.list, ""); err != nil || len(sent) != c.want {
			t.Errorf("%s: %d updates, %v, want %d", c.why, len(sent), err, c.want)
		}
	}
}

func TestMeshSettingsCarryTheClusterDomain(t *testing.T) {
	object := parseOne(t, "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: {}}")
	if got := compiled(&config.Compiler{ClusterDomain: "k8s.example.com"}, object).Value.(*rule.Object).Mesh.Domain(); got != "k8s.example.com" {
		t.Errorf("got %q", got)
	}
}
