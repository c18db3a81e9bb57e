// Package guards tells the injection webhook which pods an unenforced guard selects. It has caches of its own, because replicas
// that serve only the webhooks have no snapshot, and a snapshot does not wait for the kinds that Isthmus does not support.
package guards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

const (
	// requestTimeout limits the requests to the API server during one admission, which has 5 s in all.
	requestTimeout = 2 * time.Second
	// maxNamed limits the guards in one message.
	maxNamed = 8
	// guardIndex lists the objects that are guards under its own name.
	guardIndex = "guard"
)

var kinds = []config.Kind{
	{Name: config.KindEnvoyFilter, Group: "networking.istio.io", Versions: []string{"v1alpha3"}},
	{Name: "WasmPlugin", Group: "extensions.istio.io", Versions: []string{"v1alpha1"}},
	{Name: "TrafficExtension", Group: "extensions.istio.io", Versions: []string{"v1alpha1"}},
	{Name: config.KindAuthorizationPolicy, Group: "security.istio.io", Versions: []string{"v1", "v1beta1"}},
	{Name: config.KindRequestAuthentication, Group: "security.istio.io", Versions: []string{"v1", "v1beta1"}},
	{Name: config.KindAPIGateway, Group: "gateway.networking.k8s.io", Versions: []string{"v1", "v1beta1"}},
	{Name: config.KindMeshSettings, Group: "isthmus.dev", Versions: []string{"v1alpha1"}},
}

// Config of a Cache.
type Config struct {
	Client dynamic.Interface
	// Settings returns those in force, or nil if this replica does not know them. The stored MeshSettings then applies.
	Settings func() *rule.Mesh
}

// Cache follows the guards of a cluster. Any goroutine may use it.
type Cache struct {
	config Config
	state  atomic.Pointer[state] // written by Run
}

// state is the result of one discovery, and immutable.
type state struct {
	informers map[string]cache.SharedIndexInformer // by kind; none for a kind without a CRD
	failure   error
}

// object is what is cached of an object.
type object struct {
	metav1.ObjectMeta
	guard    *guard.Guard
	class    string // of a Gateway
	settings *rule.Mesh
}

// New returns an empty cache, which Run fills.
func New(c Config) *Cache {
	out := &Cache{config: c}
	out.state.Store(&state{informers: map[string]cache.SharedIndexInformer{}, failure: errors.New("the control plane is starting")})
	return out
}

// Run watches each kind once its CRD exists, until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	absent := map[string]bool{}
	for pause := time.Duration(0); backoff.Sleep(ctx, pause); pause = reconcile.DiscoverEvery {
		next := &state{informers: maps.Clone(c.state.Load().informers)}
		for _, k := range kinds {
			if next.informers[k.Name] != nil {
				continue
			}
			resource, err := reconcile.Served(ctx, c.config.Client, schema.GroupResource{Group: k.Group, Resource: k.Resource()}, "", k.Versions...)
			switch {
			case err == nil:
				informer := c.newInformer(k, resource)
				next.informers[k.Name] = informer
				running.Go(func() { informer.RunWithContext(ctx) })
			case apierrors.IsNotFound(err):
				absent[k.Name] = true
			case !absent[k.Name]: // an outage of the API server must not deny pods for a kind that does not exist
				next.failure = cmp.Or(next.failure, fmt.Errorf("list %s: %w", k.Resource(), err))
			}
		}
		c.state.Store(next)
	}
}

func (c *Cache) newInformer(kind config.Kind, resource schema.GroupVersionResource) cache.SharedIndexInformer {
	return reconcile.NewInformer(c.config.Client, reconcile.Watch{
		Resource: resource, Versions: kind.Versions, Changed: func(_, _ metav1.Object) {},
		Convert: func(u *unstructured.Unstructured) (any, error) { return convert(kind.Name, u) },
		Indexers: cache.Indexers{guardIndex: func(o any) ([]string, error) {
			if o.(*object).guard == nil {
				return nil, nil
			}
			return []string{guardIndex}, nil
		}},
	})
}

func convert(kind string, u *unstructured.Unstructured) (*object, error) {
	name := mesh.ObjectName{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName()}
	out := &object{
		ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name, ResourceVersion: u.GetResourceVersion()},
		guard:      guard.Of(kind, name.Namespace, u.Object),
	}
	out.class, _, _ = unstructured.NestedString(u.Object, "spec", "gatewayClassName")
	if kind != config.KindMeshSettings && kind != config.KindEnvoyFilter {
		return out, nil
	}
	text, err := u.MarshalJSON()
	value, findings := config.Compile(config.Object{Kind: kind, Namespace: name.Namespace, Name: name.Name, JSON: text})
	if o, ok := value.(*rule.Object); ok {
		out.settings = o.Mesh
	}
	if !config.HasError(findings) {
		out.guard = nil // proxies enforce it
	}
	return out, err
}

// incomplete returns why guards may be missing from the cache, or nil.
func (s *state) incomplete() error {
	for _, k := range kinds {
		if informer := s.informers[k.Name]; informer != nil && !informer.HasSynced() {
			return fmt.Errorf("%s are not listed yet", k.Resource())
		}
	}
	return s.failure
}

// AwaitListed waits until the cache is complete or ctx ends.
func (c *Cache) AwaitListed(ctx context.Context) bool {
	return cache.WaitForCacheSync(ctx.Done(), func() bool { return c.state.Load().incomplete() == nil })
}

// get returns a cached object, or an empty one.
func (s *state) get(kind, namespace, name string) *object {
	if informer := s.informers[kind]; informer != nil {
		if found, ok, _ := informer.GetStore().GetByKey(namespace + "/" + name); ok { // a cache returns no error
			return found.(*object)
		}
	}
	return &object{}
}

func (s *state) unenforced() (out []*guard.Guard) {
	for _, informer := range s.informers {
		all, _ := informer.GetIndexer().ByIndex(guardIndex, guardIndex) // the index exists
		for _, one := range all {
			o := one.(*object)
			if g := o.guard.Unenforced(func(name string) string { return s.get(config.KindAPIGateway, o.Namespace, name).class }); g != nil {
				out = append(out, g)
			}
		}
	}
	return out
}

// Settings returns the mesh's settings.
func (c *Cache) Settings() *rule.Mesh {
	stored := c.state.Load().get(config.KindMeshSettings, mesh.SystemNamespace, config.MeshSettingsName).settings
	return cmp.Or(c.config.Settings(), stored, &rule.Mesh{})
}

func (c *Cache) required() bool {
	chosen := c.Settings().RequireGuards
	return chosen == nil || *chosen
}

// Admit returns an error if the pod must not run with a proxy of Isthmus. It sets the pod's Services.
func (c *Cache) Admit(ctx context.Context, pod guard.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s := c.state.Load()
	unknown, all := s.incomplete(), s.unenforced()
	if unknown == nil && len(all) == 0 || !c.required() {
		return nil
	}
	pod.Services = sync.OnceValue(func() map[string]map[string]string {
		services, err := c.servicesOf(ctx, pod)
		unknown = cmp.Or(unknown, err)
		return services
	})
	roots := c.Settings().Roots()
	if all = slices.DeleteFunc(all, func(g *guard.Guard) bool { return !g.Selects(pod, roots) }); len(all) > 0 {
		return hint.Wrapf(fmt.Errorf("the pod would run without the protection of %s, which Isthmus does not enforce", named(all)),
			"%s; 'isthmus analyze' names the alternatives", fix())
	}
	if unknown != nil {
		return hint.Wrap(fmt.Errorf("cannot tell whether the pod would lose the protection of an EnvoyFilter or a policy: %w", unknown),
			"try again; if this persists, check the ClusterRole isthmus-controlplane, or set requireGuards: false in MeshSettings")
	}
	return nil
}

// servicesOf asks the API server, because only clusters with unwaived policies at waypoints need Services.
func (c *Cache) servicesOf(ctx context.Context, pod guard.Pod) (map[string]map[string]string, error) {
	api := c.config.Client.Resource(corev1.SchemeGroupVersion.WithResource("services")).Namespace(pod.Namespace)
	list, err := api.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the Services of namespace %s: %w", pod.Namespace, err)
	}
	out := map[string]map[string]string{}
	for _, u := range list.Items {
		selector, _, _ := unstructured.NestedStringMap(u.Object, "spec", "selector")
		if len(selector) > 0 && mesh.SelectedAny(selector, []map[string]string{pod.Labels}) {
			out[u.GetName()] = u.GetLabels()
		}
	}
	return out, nil
}

// Checks warns of unwaived guards, unless MeshSettings accepts them all.
func (c *Cache) Checks() []health.Check {
	s := c.state.Load()
	all, unknown := s.unenforced(), s.incomplete()
	if len(all) == 0 && unknown == nil || !c.required() {
		return nil
	}
	check := health.Check{ID: "guards", Status: health.Warn, Hint: fix()}
	check.Message = "Isthmus does not enforce " + named(all) + ", so it denies new pods that these select"
	if unknown != nil {
		check.Message = "cannot tell whether pods lose the protection of an EnvoyFilter or a policy: " + unknown.Error()
		check.Hint = "check the API server and the ClusterRole isthmus-controlplane"
	}
	return []health.Check{check}
}

func fix() string {
	return "replace each object with a supported feature; then delete it, or annotate it with " + guard.Waiver()
}

func named(all []*guard.Guard) string {
	var names []string
	for _, g := range all {
		names = append(names, mesh.ObjectName{Kind: g.Kind, Namespace: g.Namespace, Name: g.Name}.String())
	}
	slices.Sort(names)
	return hint.Several(names, maxNamed)
}
