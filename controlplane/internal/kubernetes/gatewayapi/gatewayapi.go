// Package gatewayapi is the Kubernetes side of the Gateway API: it creates the GatewayClass, gives each Gateway its Deployment and
// Service, and writes the status of classes, Gateways and routes. Package attach decides what that status says. Only the leader runs it.
package gatewayapi

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const (
	// tick is the pause between passes, and so batches changes. A pass is skipped if nothing has changed.
	tick = 200 * time.Millisecond
	// discoverEvery is how often missing CRDs are looked for, and retryAfter the pause after a failed request.
	discoverEvery, retryAfter = 5 * time.Second, 2 * time.Second
	// maxRouteWrites limits a pass, so that a thousand new routes do not delay a Gateway.
	maxRouteWrites = 50
	requestTimeout = 10 * time.Second

	manager   = "isthmus-controlplane"
	classKind = "GatewayClass"
)

// Config of a Controller.
type Config struct {
	Client dynamic.Interface
	// Snapshot returns the state that proxies are served, or nil.
	Snapshot func() *world.Snapshot
	// Acknowledged reports whether a gateway's Envoy has accepted its configuration for a snapshot.
	Acknowledged func(*world.Snapshot, mesh.WorkloadName) bool
	Template     Template
	Log          *slog.Logger
}

// Controller reconciles the Gateway API's objects.
type Controller struct {
	Config
	changed atomic.Bool // an informer has seen an event

	// The rest is owned by Run.
	watches map[string]*watched // by kind
	// written has the resourceVersion from which each status was last written, until the informer has a later one.
	written map[types.UID]string
	applied map[types.UID]application
	// again requests another pass at once, and retry one after discoverEvery. failure is the first error of this pass.
	again, retry bool
	failure      error
}

// watched is the cache of one resource.
type watched struct {
	resource schema.GroupVersionResource
	cache.SharedInformer
}

// New returns a controller. It starts nothing.
func New(c Config) *Controller {
	return &Controller{Config: c, watches: map[string]*watched{}, written: map[types.UID]string{}, applied: map[types.UID]application{}}
}

// Run reconciles until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	var informers sync.WaitGroup
	defer informers.Wait()
	var discovered time.Time
	seen, logged := &world.Snapshot{}, ""
	for pause := tick; backoff.Sleep(ctx, pause); {
		if pause = tick; time.Since(discovered) >= discoverEvery {
			c.discover(ctx, &informers)
			discovered, c.again = time.Now(), c.again || c.retry
		}
		s := c.Snapshot()
		if s == nil || !s.Ready || !c.changed.Swap(false) && !c.again && sameInputs(seen, s) {
			continue
		}
		c.pass(ctx, s)
		if seen = s; c.failure == nil {
			logged = ""
		} else if pause = retryAfter; c.failure.Error() != logged && ctx.Err() == nil {
			logged = c.failure.Error()
			c.Log.Warn("cannot reconcile a Gateway API object; retrying", "err", c.failure)
		}
	}
	return nil
}

func sameInputs(a, b *world.Snapshot) bool {
	return a.GatewayAPI.Same(b.GatewayAPI) && a.Objects.Same(b.Objects) && a.Findings.Same(b.Findings) && a.Imports.Same(b.Imports) &&
		a.Secrets.Same(b.Secrets) && a.Gateways.Same(b.Gateways)
}

// discover starts watching the kinds whose CRDs have appeared. The provisioned kinds follow once there are Gateways to own them.
func (c *Controller) discover(ctx context.Context, informers *sync.WaitGroup) {
	kinds := append(config.Kinds(), config.Kind{Name: classKind, Group: gatewayv1.GroupName, Versions: []string{"v1", "v1beta1"}})
	for _, k := range kinds {
		if !k.IsGatewayAPI() || k.Name == config.KindReferenceGrant {
			continue
		}
		resource := k.Resource()
		if k.Name == classKind {
			resource = "gatewayclasses"
		}
		for _, version := range k.Versions {
			c.watch(ctx, informers, k.Name, schema.GroupVersionResource{Group: k.Group, Version: version, Resource: resource}, "")
		}
	}
	if c.Template.Replicas > 0 && c.watches[config.KindAPIGateway] != nil {
		for _, p := range provisioned {
			c.watch(ctx, informers, p.kind, p.resource, labelManaged+"="+managedBy)
		}
	}
}

func (c *Controller) watch(ctx context.Context, informers *sync.WaitGroup, kind string, resource schema.GroupVersionResource, selector string) {
	if c.watches[kind] != nil {
		return
	}
	api := c.Client.Resource(resource)
	probing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := api.List(probing, metav1.ListOptions{Limit: 1, LabelSelector: selector}); err != nil {
		c.Log.Debug("resource is not available", "resource", resource.String(), "err", err)
		return
	}
	informer := cache.NewSharedInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = selector
			return api.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = selector
			return api.Watch(ctx, o)
		},
	}, c.Client), &unstructured.Unstructured{}, 0)
	ring := func(any) { c.changed.Store(true) }
	// These fail only after the start.
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: ring, UpdateFunc: func(_, o any) { ring(o) }, DeleteFunc: ring})
	_ = informer.SetTransform(func(object any) (any, error) {
		if u, ok := object.(*unstructured.Unstructured); ok {
			u.SetManagedFields(nil)
		}
		return object, nil
	})
	c.watches[kind], c.again = &watched{resource, informer}, true
	informers.Go(func() { informer.RunWithContext(ctx) })
}

// list returns the cached objects of a kind, which must not be changed. ok is false until they are complete.
func (c *Controller) list(kind string) (all []*unstructured.Unstructured, ok bool) {
	w := c.watches[kind]
	if w == nil {
		return nil, false
	}
	if !w.HasSynced() {
		c.again = true
		return nil, false
	}
	for _, object := range w.GetStore().List() {
		all = append(all, object.(*unstructured.Unstructured))
	}
	return all, true
}

// pass brings every object up to date with a snapshot. It writes only what differs.
func (c *Controller) pass(ctx context.Context, s *world.Snapshot) {
	c.again, c.retry, c.failure = false, false, nil
	pending := c.written
	c.written = map[types.UID]string{}
	each := func(kind string, limit int, status func(*unstructured.Unstructured) any) {
		all, _ := c.list(kind)
		for _, u := range all {
			if version, ok := pending[u.GetUID()]; ok && version == u.GetResourceVersion() {
				c.written[u.GetUID()] = version
			} else if limit == 0 {
				c.again = true
			} else if next := status(u); next != nil {
				c.writeStatus(ctx, kind, u, next)
				limit--
			}
		}
	}
	c.ensureClass(ctx)
	each(classKind, -1, func(u *unstructured.Unstructured) any { return classStatus(u) })
	each(config.KindAPIGateway, -1, func(u *unstructured.Unstructured) any { return c.reconcileGateway(ctx, s, u) })
	c.removeUnused(ctx, s)
	for _, kind := range config.RouteKinds() {
		each(kind, maxRouteWrites, func(u *unstructured.Unstructured) any {
			if o := compiled(s, kind, u); o != nil {
				return routeStatus(s, o, u)
			}
			return nil
		})
	}
}

// compiled returns an object as a snapshot has it, or nil if the snapshot has another generation.
func compiled(s *world.Snapshot, kind string, u *unstructured.Unstructured) *rule.Object {
	if value := s.Objects.At(mesh.ObjectName{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName()}); value != nil {
		if o, ok := (*value).(*rule.Object); ok && o.Revision == rule.Revision(string(u.GetUID()), u.GetGeneration()) {
			return o
		}
	}
	return nil
}

// writeStatus replaces a status. The write is conditional on the version that it was derived from, so it loses no entry of
// another controller.
func (c *Controller) writeStatus(ctx context.Context, kind string, u *unstructured.Unstructured, status any) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	next := u.DeepCopy()
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
	if next.Object["status"] = fields; err == nil {
		_, err = c.Client.Resource(c.watches[kind].resource).Namespace(u.GetNamespace()).UpdateStatus(ctx, next, metav1.UpdateOptions{FieldManager: manager})
	}
	switch {
	case err == nil:
		c.written[u.GetUID()], c.again = u.GetResourceVersion(), true
	case !apierrors.IsConflict(err) && !apierrors.IsNotFound(err): // otherwise an event is on its way
		c.fail(fmt.Errorf("write the status of %s %s/%s: %w", u.GetKind(), u.GetNamespace(), u.GetName(), err))
	}
}

func (c *Controller) fail(err error) {
	if c.again = true; c.failure == nil {
		c.failure = err
	}
}

// ensureClass creates the default GatewayClass. Helm cannot, because the CRD may appear after the installation.
func (c *Controller) ensureClass(ctx context.Context) {
	if _, ok := c.list(classKind); !ok || c.Template.Replicas == 0 {
		return
	}
	w := c.watches[classKind]
	if _, exists, _ := w.GetStore().GetByKey(mesh.DefaultGatewayClass); exists {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	class := &unstructured.Unstructured{Object: object{
		"apiVersion": w.resource.GroupVersion().String(), "kind": classKind, "metadata": object{"name": mesh.DefaultGatewayClass},
		"spec": object{"controllerName": mesh.GatewayController, "description": "Ingress gateways of the Isthmus service mesh"},
	}}
	if _, err := c.Client.Resource(w.resource).Create(ctx, class, metav1.CreateOptions{FieldManager: manager}); err != nil && !apierrors.IsAlreadyExists(err) {
		c.fail(fmt.Errorf("create GatewayClass %s: %w", mesh.DefaultGatewayClass, err))
	}
}
