package kube

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/internal/hint"
)

// serve answers as an API server with some APIs does, by path; what has no answer does not exist there. test-kube asks real ones.
func serve(t *testing.T, answers map[string]any) apiserver.Config {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		if next := r.URL.Query().Get("continue"); next != "" {
			path += "?" + next
		}
		answer, ok := answers[path]
		if code, refused := answer.(int); refused || !ok {
			if !ok {
				code = http.StatusNotFound
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(code)
			answer = metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: "Failure", Code: int32(code), Reason: reasons[code], Message: "no"}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "config")
	text := `{"apiVersion":"v1","kind":"Config","current-context":"a","contexts":[{"name":"a","context":{"cluster":"c"}}],"clusters":[{"name":"c","cluster":{"server":"` + server.URL + `"}}]}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return apiserver.Config{Kubeconfig: file}
}

var reasons = map[int]metav1.StatusReason{http.StatusForbidden: metav1.StatusReasonForbidden, http.StatusUnauthorized: metav1.StatusReasonUnauthorized, http.StatusNotFound: metav1.StatusReasonNotFound}

// apis has VirtualServices and EnvoyFilters.
func apis() map[string]any {
	resource := func(name, kind string) metav1.APIResource {
		return metav1.APIResource{Name: name, Kind: kind, Namespaced: true, Verbs: metav1.Verbs{"get", "list"}}
	}
	status := metav1.APIResource{Name: "virtualservices/status", Kind: "VirtualService", Namespaced: true, Verbs: metav1.Verbs{"get"}}
	first, second := metav1.GroupVersionForDiscovery{GroupVersion: "networking.istio.io/v1", Version: "v1"}, metav1.GroupVersionForDiscovery{GroupVersion: "networking.istio.io/v1alpha3", Version: "v1alpha3"}
	return map[string]any{
		"/apis/networking.istio.io":    metav1.APIGroup{Name: "networking.istio.io", Versions: []metav1.GroupVersionForDiscovery{first, second}, PreferredVersion: first},
		"/apis/networking.istio.io/v1": metav1.APIResourceList{GroupVersion: first.GroupVersion, APIResources: []metav1.APIResource{resource("virtualservices", "VirtualService"), status}},
		"/apis/networking.istio.io/v1alpha3": metav1.APIResourceList{GroupVersion: second.GroupVersion, APIResources: []metav1.APIResource{
			resource("virtualservices", "VirtualService"), status, resource("envoyfilters", "EnvoyFilter"),
		}},
	}
}

type object map[string]any

func page(next string, objects ...object) object {
	return object{"apiVersion": "v1", "kind": "List", "metadata": object{"continue": next}, "items": objects}
}

func named(kind, name string) object {
	return object{"apiVersion": "v1", "kind": kind, "metadata": object{"namespace": "shop", "name": name, "managedFields": []object{{"manager": "kubectl"}}}}
}

// TestRefused: each way not to get an answer has its kind, and says what to do.
func TestRefused(t *testing.T) {
	forbidden, unknown := apis(), apis()
	forbidden["/api/v1/services"] = http.StatusForbidden
	for path := range unknown {
		unknown[path] = http.StatusUnauthorized
	}
	away := serve(t, apis())
	text, err := os.ReadFile(away.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(away.Kubeconfig, []byte(strings.ReplaceAll(string(text), "127.0.0.1:", "127.0.0.1:1")), 0o600); err != nil { // no such port
		t.Fatal(err)
	}
	late, cancel := context.WithTimeout(t.Context(), time.Nanosecond)
	defer cancel()
	for _, test := range []struct {
		why  string
		ctx  context.Context
		c    apiserver.Config
		code string
	}{
		{"no such context", t.Context(), apiserver.Config{Kubeconfig: away.Kubeconfig, Context: "b"}, "usage"},
		{"no such file", t.Context(), apiserver.Config{Kubeconfig: "/nowhere"}, "usage"},
		{"nobody is there", t.Context(), away, "unreachable"},
		{"who asks is not known", t.Context(), serve(t, unknown), "not_allowed"},
		{"who asks may not list Services", t.Context(), serve(t, forbidden), "not_allowed"},
		{"there was no time", late, serve(t, apis()), "timeout"},
	} {
		client, err := Open(test.c)
		if err == nil {
			_, err = readCluster(test.ctx, client, "")
		}
		if err == nil || hint.CodeOf(err) != test.code || hint.Of(err) == "" {
			t.Errorf("%s: %v, code %q, hint %q, want code %q and a hint", test.why, err, hint.CodeOf(err), hint.Of(err), test.code)
		}
	}
}
