package gatewayapi

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"

	"isthmus.dev/isthmus/config"
)

// apiServer adds resource versions, server-side apply and hanging writes to the fake client. It needs a synctest bubble.
type apiServer struct {
	*fake.FakeDynamicClient
	resources map[string]schema.GroupVersionResource // by kind

	mu      sync.Mutex // guards the rest
	version int
	hanging string         // writes hang for the objects whose names have this prefix
	writes  map[string]int // the attempts, by resource
}

func newAPIServer() *apiServer {
	a := &apiServer{resources: map[string]schema.GroupVersionResource{}, writes: map[string]int{}}
	lists := map[schema.GroupVersionResource]string{}
	provisioner := NewProvisioner(nil, ProvisionerConfig{ShareSecrets: true}, nil)
	var kinds []string
	for _, k := range config.Kinds() {
		if k.IsGatewayAPI() {
			kinds = append(kinds, k.Name)
		}
	}
	for _, s := range append(apiSources(kinds...), provisioner.sources()...) {
		a.resources[s.kind] = s.resource.WithVersion(s.versions[0])
		lists[a.resources[s.kind]] = config.Kind{Name: s.kind}.Written() + "List"
	}
	a.FakeDynamicClient = fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)
	return a
}

func (a *apiServer) hang(prefix string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hanging = prefix
}

// takeWrites returns the attempts since the last call.
func (a *apiServer) takeWrites() map[string]int {
	a.mu.Lock()
	defer a.mu.Unlock()
	writes := a.writes
	a.writes = map[string]int{}
	return writes
}

// get returns nil for an object that does not exist.
func (a *apiServer) get(kind, namespace, name string) *unstructured.Unstructured {
	found, _ := a.Tracker().Get(a.resources[kind], namespace, name)
	u, _ := found.(*unstructured.Unstructured)
	return u
}

// store creates or replaces an object, and returns it. It rejects an outdated resourceVersion.
func (a *apiServer) store(resource schema.GroupVersionResource, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	time.Sleep(time.Microsecond) // lets the informers drain the fake's small watch buffers
	a.mu.Lock()
	defer a.mu.Unlock()
	a.version++
	next := u.DeepCopy()
	next.SetResourceVersion(strconv.Itoa(a.version))
	found, _ := a.Tracker().Get(resource, u.GetNamespace(), u.GetName())
	old, exists := found.(*unstructured.Unstructured)
	if !exists {
		next.SetUID(types.UID(strconv.Itoa(a.version)))
		return next, a.Tracker().Create(resource, next, u.GetNamespace())
	}
	if u.GetResourceVersion() != "" && u.GetResourceVersion() != old.GetResourceVersion() {
		return nil, apierrors.NewConflict(resource.GroupResource(), u.GetName(), errors.New("outdated"))
	}
	next.SetUID(old.GetUID())
	return next, a.Tracker().Update(resource, next, u.GetNamespace())
}

func (a *apiServer) Resource(resource schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	return resourceClient{a.FakeDynamicClient.Resource(resource), a, resource}
}

type resourceClient struct {
	dynamic.ResourceInterface
	api      *apiServer
	resource schema.GroupVersionResource
}

func (r resourceClient) Namespace(namespace string) dynamic.ResourceInterface {
	return resourceClient{r.api.FakeDynamicClient.Resource(r.resource).Namespace(namespace), r.api, r.resource}
}

func (r resourceClient) write(ctx context.Context, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	r.api.mu.Lock()
	r.api.writes[r.resource.Resource]++
	hangs := r.api.hanging != "" && strings.HasPrefix(u.GetName(), r.api.hanging)
	r.api.mu.Unlock()
	if hangs {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	written, err := r.api.store(r.resource, u)
	time.Sleep(10 * time.Millisecond)
	return written, err
}

func (r resourceClient) Create(
	ctx context.Context, u *unstructured.Unstructured, _ metav1.CreateOptions, _ ...string,
) (*unstructured.Unstructured, error) {
	return r.write(ctx, u)
}

func (r resourceClient) Apply(
	ctx context.Context, _ string, u *unstructured.Unstructured, _ metav1.ApplyOptions, _ ...string,
) (*unstructured.Unstructured, error) {
	return r.write(ctx, u)
}

func (r resourceClient) UpdateStatus(
	ctx context.Context, u *unstructured.Unstructured, _ metav1.UpdateOptions,
) (*unstructured.Unstructured, error) {
	return r.write(ctx, u)
}
