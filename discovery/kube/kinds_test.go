package kube

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/features"
	featuretesting "k8s.io/client-go/features/testing"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// inMemory is an API server without a network, for tests with a fake clock.
type inMemory func(*http.Request) (code int, body any, err error)

func (serve inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	code, body, err := serve(r)
	if err != nil {
		return nil, err
	}
	if code >= http.StatusBadRequest {
		body = metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: int32(code), Message: http.StatusText(code)}
	}
	response := httptest.NewRecorder()
	response.Header().Set("Content-Type", "application/json")
	response.WriteHeader(code)
	err = json.NewEncoder(response).Encode(body)
	return response.Result(), err
}

func (serve inMemory) client(t *testing.T) *Client {
	t.Helper()
	client, err := newClient(&rest.Config{Host: "http://127.0.0.1", Transport: serve, QPS: -1, ContentConfig: rest.ContentConfig{ContentType: "application/json"}})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// kindsLab runs followKinds against responses that a test changes. Its watches fail, so that the reflectors list repeatedly.
type kindsLab struct {
	source *Source

	mu        sync.Mutex
	responses map[string]any // by path; an int is a status code
	synced    bool
	objects   map[string]bool
}

func newKindsLab(t *testing.T) *kindsLab {
	l := &kindsLab{responses: map[string]any{"/api/v1/services": page(""), "/api/v1/namespaces": page("")}, objects: map[string]bool{}}
	client := inMemory(func(r *http.Request) (int, any, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		response, found := l.responses[r.URL.Path]
		if code, ok := response.(int); ok {
			return code, nil, nil
		} else if !found {
			return http.StatusNotFound, nil, nil
		} else if r.URL.Query().Has("watch") {
			return http.StatusGone, nil, nil
		}
		return http.StatusOK, response, nil
	}).client(t)
	l.source = client.NewSource(SourceConfig{Logger: slog.New(slog.DiscardHandler), Send: func(_ context.Context, updates ...mesh.Update) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, u := range updates {
			if set, ok := u.(mesh.SetObject); ok {
				l.objects[set.Name.Name] = set.Value != nil
			} else {
				l.synced = true
			}
		}
		return nil
	}})
	return l
}

func (l *kindsLab) start(t *testing.T) {
	var group errgroup.Group
	group.Go(func() error { return l.source.followKinds(t.Context(), &group) })
	t.Cleanup(func() {
		if err := group.Wait(); err != nil {
			t.Error(err)
		}
	})
}

// serve makes one resource the only one of its group, in one version.
func (l *kindsLab) serve(group, version, resource string, response any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path := range l.responses {
		if strings.HasPrefix(path, "/apis/"+group) {
			delete(l.responses, path)
		}
	}
	path := group + "/" + version
	l.responses["/apis/"+group] = metav1.APIGroup{Versions: []metav1.GroupVersionForDiscovery{{GroupVersion: path, Version: version}}}
	l.responses["/apis/"+path] = metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: resource, Namespaced: true, Verbs: metav1.Verbs{"list"}}}}
	l.responses["/apis/"+path+"/"+resource] = response
}

func (l *kindsLab) servePolicies(version string, names ...string) {
	var policies []object
	for _, name := range names {
		policy := named("AuthorizationPolicy", name)
		policy["apiVersion"], policy["spec"] = "security.istio.io/"+version, object{}
		policies = append(policies, policy)
	}
	l.serve("security.istio.io", version, "authorizationpolicies", page("", policies...))
}

// expect advances the fake clock and compares the state.
func (l *kindsLab) expect(t *testing.T, when string, synced bool, check health.Status, objects ...string) {
	t.Helper()
	time.Sleep(time.Minute)
	status := health.OK
	for _, c := range l.source.Checks() {
		status = c.Status
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var got []string
	for name, present := range l.objects {
		if present {
			got = append(got, name)
		}
	}
	if slices.Sort(got); l.synced != synced || status != check || !slices.Equal(got, objects) {
		t.Errorf("%s: synced %v, check %s, objects %v; want %v, %s, %v", when, l.synced, status, got, synced, check, objects)
	}
}

func TestWatchedKinds(t *testing.T) {
	featuretesting.SetFeatureDuringTest(t, features.WatchListClient, false)
	// The default handlers limit their rate by a global clock reading, which stalls under a fake clock.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = nil
	defer func() { utilruntime.ErrorHandlers = handlers }()
	for name, test := range map[string]func(*testing.T, *kindsLab){
		"unused kinds do not block start-up": func(t *testing.T, l *kindsLab) {
			l.serve("gateway.networking.k8s.io", "v1", "udproutes", http.StatusForbidden)
			l.responses["/apis/extensions.istio.io"] = http.StatusServiceUnavailable
			l.servePolicies("v1", "a")
			l.start(t)
			l.expect(t, "at start", true, health.OK, "a")
		},
		"the GatewayClass CRD is missing": func(t *testing.T, l *kindsLab) {
			const api = "/apis/gateway.networking.k8s.io/v1"
			l.serve("gateway.networking.k8s.io", "v1", "gateways", page(""))
			l.responses["/api/v1/namespaces"] = page("")
			l.start(t)
			l.expect(t, "at start", true, health.OK)
			l.mu.Lock()
			list := l.responses[api].(metav1.APIResourceList)
			list.APIResources = append(list.APIResources, metav1.APIResource{Name: "gatewayclasses"})
			l.responses[api], l.responses[api+"/gatewayclasses"] = list, http.StatusForbidden
			l.mu.Unlock()
			l.expect(t, "when it appears and is unreadable", true, health.Fail)
		},
		"an unreadable policy kind blocks start-up": func(t *testing.T, l *kindsLab) {
			l.responses["/apis/security.istio.io"] = http.StatusServiceUnavailable
			l.start(t)
			l.expect(t, "without discovery", false, health.OK)
			l.serve("security.istio.io", "v1", "authorizationpolicies", http.StatusForbidden)
			l.expect(t, "while forbidden", false, health.Fail)
			l.servePolicies("v1beta1", "a")
			l.expect(t, "when readable in another version", true, health.OK, "a")
		},
		"the served version changes": func(t *testing.T, l *kindsLab) {
			l.servePolicies("v1beta1", "a", "b")
			l.start(t)
			l.expect(t, "at start", true, health.OK, "a", "b")
			l.servePolicies("v1", "b", "c")
			l.expect(t, "after the change", true, health.OK, "b", "c")
			l.serve("security.istio.io", "v1", "authorizationpolicies", http.StatusForbidden)
			l.expect(t, "while forbidden", true, health.Warn, "b", "c")
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newKindsLab(t)) }) })
	}
}
