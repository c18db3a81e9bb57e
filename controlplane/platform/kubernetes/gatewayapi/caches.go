package gatewayapi

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/backoff"
)

// caches has the informers of a [Controller] or a [Provisioner]. Any goroutine may read them.
type caches struct {
	client dynamic.Interface
	log    *slog.Logger
	// changed receives each event. One of the objects may be nil.
	changed func(kind string, old, now *unstructured.Unstructured)
	// recheck requests a look at every object.
	recheck atomic.Bool
	// watches is replaced once for each discovery, so that no reader sees Gateways without their grants.
	watches atomic.Pointer[watches]
	// outdated has, by UID, the resourceVersion that a status write has replaced, until the informer has a later one.
	outdated sync.Map
}

// scope is a kind in one namespace, or in all if that is empty.
type scope struct{ kind, namespace string }

type watches map[scope]*reconcile.Informer

// source is a resource to watch in the first of its versions that is served.
type source struct {
	scope
	resource schema.GroupResource
	versions []string
	selector string
}

func sourceOf(at scope, resource schema.GroupVersionResource, selector string) source {
	return source{at, resource.GroupResource(), []string{resource.Version}, selector}
}

// apiSources returns classes, Gateways and other kinds of the Gateway API.
func apiSources(others ...string) []source {
	of := func(kind, resource string, versions ...string) source {
		grouped := schema.GroupResource{Group: gatewayv1.GroupName, Resource: resource}
		return source{scope: scope{kind: kind}, resource: grouped, versions: versions}
	}
	out := []source{of(classKind, "gatewayclasses", "v1", "v1beta1")}
	for _, k := range config.Kinds() {
		if k.Name == config.KindAPIGateway || slices.Contains(others, k.Name) {
			out = append(out, of(k.Name, k.Resource(), k.Versions...))
		}
	}
	return out
}

func newCaches(client dynamic.Interface, log *slog.Logger) *caches {
	c := &caches{client: client, log: log}
	c.watches.Store(&watches{})
	return c
}

// follow watches the kinds of api as their CRDs appear, and the others once that of Gateways has. It calls step at every tick,
// and returns when ctx has ended.
func (c *caches) follow(ctx context.Context, api, others []source, step func()) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		for pause := time.Duration(0); backoff.Sleep(ctx, pause); pause = reconcile.DiscoverEvery {
			known := *c.watches.Load()
			next := maps.Clone(known)
			c.discover(ctx, api, next)
			if next[scope{kind: config.KindAPIGateway}] != nil {
				c.discover(ctx, others, next)
			}
			c.watches.Store(&next)
			for at, w := range next {
				if known[at] == nil {
					running.Go(func() { w.RunWithContext(ctx) })
					c.recheck.Store(true)
				}
			}
		}
	})
	for backoff.Sleep(ctx, tick) {
		step()
	}
}

// discover adds an informer for each source that has none and can be listed.
func (c *caches) discover(ctx context.Context, sources []source, into watches) {
	for _, s := range sources {
		if into[s.scope] != nil {
			continue
		}
		resource, err := reconcile.Served(ctx, c.client, s.resource, s.namespace, s.versions...)
		if err != nil {
			c.log.Debug("resource is not available", "resource", s.resource.String(), "err", err)
			continue
		}
		into[s.scope] = reconcile.NewInformer(c.client, reconcile.Watch{
			Resource: resource, Versions: s.versions, Namespace: s.namespace, Selector: s.selector,
			Changed: func(before, after metav1.Object) {
				old, _ := before.(*unstructured.Unstructured)
				now, _ := after.(*unstructured.Unstructured)
				if old != nil {
					c.outdated.CompareAndDelete(old.GetUID(), old.GetResourceVersion())
				}
				c.changed(s.kind, old, now)
			},
		})
	}
}

// synced reports whether every informer has its initial list.
func (c *caches) synced() bool {
	for _, w := range *c.watches.Load() {
		if !w.HasSynced() {
			return false
		}
	}
	return true
}

// list returns the cached objects of a kind, which must not be changed.
func (c *caches) list(kind string) (all []*unstructured.Unstructured) {
	for at, w := range *c.watches.Load() {
		if at.kind == kind {
			for _, object := range w.GetStore().List() {
				all = append(all, object.(*unstructured.Unstructured))
			}
		}
	}
	return all
}

// cached returns an object and the informer that covers it. Either may be nil.
func (c *caches) cached(kind, namespace, name string) (*unstructured.Unstructured, *reconcile.Informer) {
	for _, at := range []scope{{kind, namespace}, {kind: kind}} {
		if w := (*c.watches.Load())[at]; w != nil {
			found, _, _ := w.GetStore().GetByKey(cache.NewObjectName(namespace, name).String()) // a cache returns no error
			u, _ := found.(*unstructured.Unstructured)
			return u, w
		}
	}
	return nil, nil
}

func keyOf(kind string, u *unstructured.Unstructured) reconcile.Key {
	return reconcile.Key{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName()}
}

// isOutdated reports whether a cached object lacks a status that was written. An event follows.
func (c *caches) isOutdated(u *unstructured.Unstructured) bool {
	version, ok := c.outdated.Load(u.GetUID())
	return ok && version == u.GetResourceVersion()
}

// writeStatus replaces a status. The write is conditional on the version that it was derived from, so it loses no entry of
// another controller.
func (c *caches) writeStatus(ctx context.Context, kind string, u *unstructured.Unstructured, status any) error {
	if c.isOutdated(u) {
		return nil
	}
	// The informer stores a new version before its event ends isOutdated, so this check must come second.
	latest, w := c.cached(kind, u.GetNamespace(), u.GetName())
	if latest == nil || latest.GetResourceVersion() != u.GetResourceVersion() {
		return nil // the write would conflict
	}
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(status)
	if err != nil {
		return fmt.Errorf("encode the status: %w", err)
	}
	next := u.DeepCopy()
	next.Object["status"] = fields
	api := c.client.Resource(w.Resource()).Namespace(u.GetNamespace())
	written, err := api.UpdateStatus(ctx, next, metav1.UpdateOptions{FieldManager: manager})
	switch {
	case apierrors.IsConflict(err) || apierrors.IsNotFound(err): // an event is on its way
	case err != nil:
		return fmt.Errorf("write the status: %w", err)
	case written.GetResourceVersion() != u.GetResourceVersion():
		c.outdated.Store(u.GetUID(), u.GetResourceVersion())
		// If the event came first, nothing else removes the entry.
		if now, _ := c.cached(kind, u.GetNamespace(), u.GetName()); now != u {
			c.outdated.Delete(u.GetUID())
		}
	}
	return nil
}
