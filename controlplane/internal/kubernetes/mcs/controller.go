// Package mcs writes the objects of the Multi-Cluster Services API (KEP-1645): ServiceImports with their derived Services and
// EndpointSlices, and the conditions of ServiceExports.
//
// objects.go, slices.go and conditions.go compute them from a snapshot, sync.go writes the differences, and ports.go allocates
// the edge proxy's ports. shares.go limits what one member's exports use.
// docs/design/multicluster.md gives the reasons.
package mcs

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/limits"
	"isthmus.dev/isthmus/internal/quota"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

const (
	// workers is how many imports are written at once.
	workers = 8
	// settle delays the reaction to a watch event, so that the caches have caught up with the writes that caused it.
	settle = 100 * time.Millisecond
	// retryLimit is the longest pause after a failed write, and discoverEvery that between two looks for the CRDs.
	retryLimit, discoverEvery = 10 * time.Second, 10 * time.Second
	// syncTimeout limits the writes for one name.
	syncTimeout = time.Minute
)

// Config of a Controller.
type Config struct {
	Client dynamic.Interface
	State  platform.State
	Ports  *Ports
	// Omitted returns the findings about exports that this cluster's catalogue omits.
	Omitted func() []mesh.Finding
	Log     *slog.Logger
}

// Controller keeps the objects of one cluster current. Only the leader runs it.
type Controller struct {
	Config
	queue workqueue.TypedRateLimitingInterface[mesh.ServiceName]

	namespaces *resource[corev1.Namespace, *corev1.Namespace]
	services   *resource[corev1.Service, *corev1.Service]
	slices     *resource[discoveryv1.EndpointSlice, *discoveryv1.EndpointSlice]
	imports    *resource[mcsv1.ServiceImport, *mcsv1.ServiceImport]
	exports    *resource[mcsv1.ServiceExport, *mcsv1.ServiceExport]

	// changedNamespaces are those that were created or deleted; follow reads them.
	changedNamespaces chan string
	// omitted has the messages of Config.Omitted by the findings' objects.
	omitted atomic.Pointer[map[string]string]
	ips     clusterIPs
	// portWarning is written by follow, which owns the ports.
	portWarning atomic.Pointer[error]
	portReading atomic.Pointer[limits.Reading]

	mu       sync.Mutex // guards problems
	problems map[mesh.ServiceName]string
}

// New returns a Controller that has not contacted the API server.
func New(c Config) *Controller {
	out := &Controller{Config: c, changedNamespaces: make(chan string, 1024), problems: map[mesh.ServiceName]string{}}
	out.omitted.Store(&map[string]string{})
	out.ips.held = quota.NewTable[mesh.ServiceName](ipPool)
	return out
}

// Run writes objects until ctx ends. It waits while the CRDs are not installed.
func (c *Controller) Run(ctx context.Context) error {
	version, ok := c.servedVersion(ctx)
	if !ok {
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	c.queue = workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[mesh.ServiceName](settle, retryLimit))
	defer c.queue.ShutDown()
	var synced []cache.InformerSynced
	for _, informer := range c.watch(ctx, version) {
		synced = append(synced, informer.HasSynced)
		running.Go(func() { informer.RunWithContext(ctx) })
	}
	if !cache.WaitForCacheSync(ctx.Done(), append(synced, func() bool { return c.State.Snapshot().Ready })...) {
		return nil
	}
	c.restoreClusterIPs()
	for range workers {
		running.Go(func() {
			for c.work(ctx) {
			}
		})
	}
	c.follow(ctx)
	return nil
}

// servedVersion returns the newest version in which the API server has both CRDs; false if ctx ends first.
func (c *Controller) servedVersion(ctx context.Context) (schema.GroupVersion, bool) {
	for logged := false; ; logged = true {
		var err error
		for _, v := range []string{"v1beta1", "v1alpha1"} {
			version := schema.GroupVersion{Group: mcsv1.GroupName, Version: v}
			if _, err = c.Client.Resource(version.WithResource(mcsv1.ServiceImportPluralName)).List(ctx, metav1.ListOptions{Limit: 1}); err == nil {
				_, err = c.Client.Resource(version.WithResource(mcsv1.ServiceExportPluralName)).List(ctx, metav1.ListOptions{Limit: 1})
			}
			if err == nil {
				return version, true
			} else if !apierrors.IsNotFound(err) {
				break
			}
		}
		if !logged && ctx.Err() == nil {
			c.Log.Warn("cannot list ServiceImports and ServiceExports, so none are written yet", "err", err, "hint", "install their CRDs with isthmus install")
		}
		if !backoff.Sleep(ctx, discoverEvery) {
			return schema.GroupVersion{}, false
		}
	}
}

// watch creates the caches and returns their informers.
func (c *Controller) watch(ctx context.Context, version schema.GroupVersion) []cache.SharedIndexInformer {
	named := func(o metav1.Object, _ bool) {
		c.queue.AddAfter(mesh.ServiceName{Namespace: o.GetNamespace(), Name: o.GetName()}, settle)
	}
	labelled := func(o metav1.Object, _ bool) { c.queue.AddAfter(importOf(o), settle) }
	c.namespaces = newResource[corev1.Namespace](c.Client, corev1.SchemeGroupVersion, "Namespace", "", func(o metav1.Object, initial bool) {
		if !initial {
			select {
			case c.changedNamespaces <- o.GetName():
			case <-ctx.Done():
			}
		}
	})
	c.services = newResource[corev1.Service](c.Client, corev1.SchemeGroupVersion, "Service", mesh.LabelImport, labelled)
	c.slices = newResource[discoveryv1.EndpointSlice](c.Client, discoveryv1.SchemeGroupVersion, "EndpointSlice", mesh.LabelImport, labelled)
	c.imports = newResource[mcsv1.ServiceImport](c.Client, version, mcsv1.ServiceImportKindName, "", named)
	c.exports = newResource[mcsv1.ServiceExport](c.Client, version, mcsv1.ServiceExportKindName, "", named)
	return []cache.SharedIndexInformer{c.namespaces.informer, c.services.informer, c.slices.informer, c.imports.informer, c.exports.informer}
}

// work syncs the next name of the queue. It returns false when the queue is shut down.
func (c *Controller) work(ctx context.Context) bool {
	name, shutDown := c.queue.Get()
	if shutDown || ctx.Err() != nil {
		return false
	}
	defer c.queue.Done(name)
	limited, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	problem, err := c.sync(limited, name)
	if err == nil && problem == "" {
		c.queue.Forget(name)
	} else {
		c.queue.AddRateLimited(name)
	}
	if transient(err) || ctx.Err() != nil {
		return true
	} else if err != nil {
		problem = err.Error()
	}
	c.report(name, problem)
	return true
}

// transient reports whether an error comes from a cache that is behind, or from a namespace that is being deleted.
func transient(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}

// report records why an import does not work, or "" if it does.
func (c *Controller) report(name mesh.ServiceName, problem string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if problem == "" {
		delete(c.problems, name)
	} else if c.problems[name] != problem {
		c.problems[name] = problem
		c.Log.Warn("a ServiceImport is not ready", "service", name.String(), "err", problem)
	}
}

// Checks returns warnings about imports, or nothing.
func (c *Controller) Checks() []health.Check { return append(c.importChecks(), c.shareChecks()...) }

// importChecks reports the imports that are not ready. It returns nothing while all are.
func (c *Controller) importChecks() []health.Check {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.problems) == 0 {
		return nil
	}
	var names []string
	sorted := slices.SortedFunc(maps.Keys(c.problems), mesh.ServiceName.Compare)
	for _, name := range sorted {
		names = append(names, name.String())
	}
	return []health.Check{{
		ID: "service-imports", Status: health.Warn, Message: "pods without a sidecar may not reach these imports: " + several.Of(names, 3),
		Hint: names[0] + ": " + c.problems[sorted[0]],
	}}
}
