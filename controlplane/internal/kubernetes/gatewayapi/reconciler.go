package gatewayapi

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/backoff"
)

// reconciler has the informers and the loop of a [Controller] or a [Provisioner].
type reconciler struct {
	client  dynamic.Interface
	log     *slog.Logger
	changed atomic.Bool // an informer has seen an event

	// The rest is owned by run.
	informers sync.WaitGroup
	watches   map[scope]*watched
	// again requests another pass at once, and retry one after discoverEvery. failure is the first error of this pass.
	again, retry bool
	failure      error
}

// scope is a kind in one namespace, or in all if that is empty.
type scope struct{ kind, namespace string }

// watched is the cache of one resource.
type watched struct {
	resource schema.GroupVersionResource
	cache.SharedInformer
}

func newReconciler(client dynamic.Interface, log *slog.Logger) *reconciler {
	return &reconciler{client: client, log: log, watches: map[scope]*watched{}}
}

// run calls step at every tick and discover less often, until ctx ends.
func (c *reconciler) run(ctx context.Context, discover, step func(context.Context)) {
	defer c.informers.Wait()
	var discovered time.Time
	logged := ""
	for pause := tick; backoff.Sleep(ctx, pause); {
		if time.Since(discovered) >= discoverEvery {
			discover(ctx)
			discovered, c.again = time.Now(), c.again || c.retry
		}
		step(ctx)
		if c.failure == nil {
			pause, logged = tick, ""
			continue
		}
		pause = retryAfter
		if c.failure.Error() != logged && ctx.Err() == nil {
			logged = c.failure.Error()
			c.log.Warn("cannot reconcile a Gateway API object; retrying", "err", c.failure)
		}
	}
}

// beginPass reports whether a pass is due, and then forgets the outcome of the last one.
func (c *reconciler) beginPass(inputsChanged bool) bool {
	if !c.changed.Swap(false) && !c.again && !inputsChanged {
		return false
	}
	c.again, c.retry, c.failure = false, false, nil
	return true
}

func (c *reconciler) fail(err error) {
	c.again = true
	if c.failure == nil {
		c.failure = err
	}
}

// watchGateways watches classes, Gateways and other kinds of the API, as far as their CRDs exist. It reports whether
// that of Gateways does.
func (c *reconciler) watchGateways(ctx context.Context, others ...string) bool {
	firstServed := func(kind, resource string, versions ...string) {
		for _, version := range versions {
			served := schema.GroupVersionResource{Group: gatewayv1.GroupName, Version: version, Resource: resource}
			c.watch(ctx, scope{kind: kind}, served, "")
		}
	}
	firstServed(classKind, "gatewayclasses", "v1", "v1beta1")
	for _, k := range config.Kinds() {
		if k.Name == config.KindAPIGateway || slices.Contains(others, k.Name) {
			firstServed(k.Name, k.Resource(), k.Versions...)
		}
	}
	return c.watches[scope{kind: config.KindAPIGateway}] != nil
}

// watch starts an informer, unless it runs or the resource cannot be listed.
func (c *reconciler) watch(ctx context.Context, at scope, resource schema.GroupVersionResource, selector string) {
	if c.watches[at] != nil {
		return
	}
	api := c.client.Resource(resource).Namespace(at.namespace)
	probing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := api.List(probing, metav1.ListOptions{Limit: 1, LabelSelector: selector}); err != nil {
		c.log.Debug("resource is not available", "resource", resource.String(), "err", err)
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
	}, c.client), &unstructured.Unstructured{}, 0)
	ring := func(any) { c.changed.Store(true) }
	// These fail only after the start.
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: ring, UpdateFunc: func(_, o any) { ring(o) }, DeleteFunc: ring})
	_ = informer.SetTransform(func(object any) (any, error) {
		if u, ok := object.(*unstructured.Unstructured); ok {
			u.SetManagedFields(nil)
		}
		return object, nil
	})
	c.watches[at], c.again = &watched{resource, informer}, true
	c.informers.Go(func() { informer.RunWithContext(ctx) })
}

// synced reports whether every informer has its initial list, and requests another pass if not.
func (c *reconciler) synced() bool {
	for _, w := range c.watches {
		if !w.HasSynced() {
			c.again = true
			return false
		}
	}
	return true
}

// list returns the cached objects of a kind, which must not be changed. ok is false until they are complete.
func (c *reconciler) list(kind string) (all []*unstructured.Unstructured, ok bool) {
	for at, w := range c.watches {
		if at.kind != kind {
			continue
		}
		if !w.HasSynced() {
			c.again = true
			return nil, false
		}
		for _, object := range w.GetStore().List() {
			all = append(all, object.(*unstructured.Unstructured))
		}
		ok = true
	}
	return all, ok
}

// cached returns an object and the informer that covers it. Either may be nil.
func (c *reconciler) cached(kind, namespace, name string) (*unstructured.Unstructured, *watched) {
	for _, at := range []scope{{kind, namespace}, {kind: kind}} {
		if w := c.watches[at]; w != nil {
			found, _, _ := w.GetStore().GetByKey(namespace + "/" + name) // a cache returns no error
			u, _ := found.(*unstructured.Unstructured)
			return u, w
		}
	}
	return nil, nil
}

// writeStatus replaces a status, and reports whether it did. The write is conditional on the version that it was derived
// from, so it loses no entry of another controller.
func (c *reconciler) writeStatus(ctx context.Context, kind string, u *unstructured.Unstructured, status any) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
	if err == nil {
		next := u.DeepCopy()
		next.Object["status"] = fields
		api := c.client.Resource(c.watches[scope{kind: kind}].resource).Namespace(u.GetNamespace())
		_, err = api.UpdateStatus(ctx, next, metav1.UpdateOptions{FieldManager: manager})
	}
	if err != nil && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) { // otherwise an event is on its way
		c.fail(fmt.Errorf("write the status of %s %s/%s: %w", u.GetKind(), u.GetNamespace(), u.GetName(), err))
	}
	return err == nil
}
