// Package mcs writes the objects of the Multi-Cluster Services API (KEP-1645): ServiceImports with their derived Services and
// EndpointSlices, and the conditions of ServiceExports.
//
// objects.go, slices.go and conditions.go compute them from a snapshot, sync.go writes the differences, and ports.go allocates
// the edge proxy's ports. shares.go limits what one member's exports use, and held.go keeps the IPs of withdrawn imports.
// namespaces.go writes the exports of whole namespaces. docs/design/multicluster.md gives the reasons.
//
// kube-proxy uses every EndpointSlice of a Service, so the leader removes selectors and endpoints that others add.
//
// An import stays while state or a catalogue is merely missing. When it goes, its derived Service stays for a day without an owner or
// endpoints, because another IP would break clients that resolve a name once.
//
// There is one edge port for each import and port, because after kube-proxy only the port identifies the service. All exporters share
// it, so failover does not wait for new slices.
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
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/mesh/quota"
)

const (
	// settle delays the reaction to a watch event, so that the caches have caught up with the writes that caused it.
	settle = 100 * time.Millisecond
	// syncTimeout limits the writes for one name.
	syncTimeout = time.Minute
)

// crdVersions are the usable versions by API group, the preferred one first.
var crdVersions = map[string][]string{mcsv1.GroupName: {"v1beta1", "v1alpha1"}}

// Config of a Controller.
type Config struct {
	Client dynamic.Interface
	State  platform.State
	// Namespaces returns those that exist and are not terminating. It is complete when the state is ready.
	Namespaces func() immutable.Map[string, types.UID]
	Ports      *Ports
	// Left is set if the cluster had left its federation when this leader started.
	Left bool
	// Omitted returns the findings about exports that this cluster's catalogue omits.
	Omitted func() []mesh.Finding
	Monitor *reconcile.Monitor
	Log     *slog.Logger
}

// Controller keeps the objects of one cluster current. Only the leader runs it.
type Controller struct {
	Config
	queue *reconcile.Queue

	services *resource[corev1.Service, *corev1.Service]
	slices   *resource[discoveryv1.EndpointSlice, *discoveryv1.EndpointSlice]
	imports  *resource[mcsv1.ServiceImport, *mcsv1.ServiceImport]
	exports  *resource[mcsv1.ServiceExport, *mcsv1.ServiceExport]

	byNamespace *namespaceExports
	// watching is set once other goroutines may read the caches above.
	watching atomic.Bool

	// omitted has the messages of Config.Omitted by the findings' objects.
	omitted atomic.Pointer[map[string]string]
	ips     clusterIPs
	// lastIP has the cluster IP of each import, for when a user deletes its derived Service.
	lastIP sync.Map
	// portWarning is written by follow, which owns the ports.
	portWarning atomic.Pointer[error]
	portReading atomic.Pointer[limits.Reading]

	mu       sync.Mutex // guards problems
	problems map[mesh.ServiceName]string
}

// New returns a Controller that has not contacted the API server.
func New(c Config) *Controller {
	out := &Controller{Config: c, problems: map[mesh.ServiceName]string{}}
	out.omitted.Store(&map[string]string{})
	out.ips.held, out.ips.idle = quota.NewTable[mesh.ServiceName](ipPool), map[mesh.ServiceName]time.Time{}
	return out
}

// Run writes objects until ctx ends. It waits while the CRDs are not installed.
func (c *Controller) Run(ctx context.Context) error {
	imports, exports, ok := c.awaitCRDs(ctx)
	if !ok {
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	c.queue = reconcile.New(reconcile.Config{Name: "multicluster", Sync: c.attempt, Timeout: syncTimeout, Monitor: c.Monitor, Log: c.Log})
	synced := []cache.InformerSynced{func() bool { return c.State.Snapshot().Ready }}
	for _, informer := range c.watch(imports, exports) {
		synced = append(synced, informer.HasSynced)
		running.Go(func() { informer.RunWithContext(ctx) })
	}
	if !cache.WaitForCacheSync(ctx.Done(), synced...) {
		c.queue.Run(ctx, nil) // ctx has ended, so this only releases the queue
		return nil
	}
	running.Go(func() { c.byNamespace.watchServices(ctx) })
	c.watching.Store(true)
	c.restoreClusterIPs()
	c.queue.Run(ctx, func() { c.follow(ctx) })
	return nil
}

// awaitCRDs returns the newest versions in which the API server has the two CRDs; false if ctx ends first.
func (c *Controller) awaitCRDs(ctx context.Context) (imports, exports schema.GroupVersion, ok bool) {
	served := func(plural string) (schema.GroupVersion, error) {
		resource := schema.GroupResource{Group: mcsv1.GroupName, Resource: plural}
		found, err := reconcile.Served(ctx, c.Client, resource, metav1.NamespaceAll, crdVersions[mcsv1.GroupName]...)
		return found.GroupVersion(), err
	}
	for logged := false; ; logged = true {
		var err error
		if imports, err = served(mcsv1.ServiceImportPluralName); err == nil {
			exports, err = served(mcsv1.ServiceExportPluralName)
		}
		if err == nil {
			return imports, exports, true
		}
		if !logged && ctx.Err() == nil {
			c.Log.Warn("cannot list ServiceImports and ServiceExports, so none are written yet", "err", err, "hint", "install their CRDs with isthmus install")
		}
		if !backoff.Sleep(ctx, reconcile.DiscoverEvery) {
			return imports, exports, false
		}
	}
}

// watch creates the caches and returns their informers.
func (c *Controller) watch(imports, exports schema.GroupVersion) []cache.SharedIndexInformer {
	named := func(o metav1.Object) {
		c.queue.AddAfter(keyOf(mesh.ServiceName{Namespace: o.GetNamespace(), Name: o.GetName()}), settle)
	}
	labelled := func(o metav1.Object) { c.queue.AddAfter(keyOf(importOf(o)), settle) }
	c.services = newResource[corev1.Service](c.Client, corev1.SchemeGroupVersion, "Service", mesh.LabelImport, labelled)
	c.slices = newResource[discoveryv1.EndpointSlice](c.Client, discoveryv1.SchemeGroupVersion, "EndpointSlice", mesh.LabelImport, labelled)
	c.imports = newResource[mcsv1.ServiceImport](c.Client, imports, mcsv1.ServiceImportKindName, "", named)
	c.exports = newResource[mcsv1.ServiceExport](c.Client, exports, mcsv1.ServiceExportKindName, "", func(o metav1.Object) {
		named(o)
		c.byNamespace.changed(o)
	})
	c.byNamespace = c.newNamespaceExports()
	return []cache.SharedIndexInformer{
		c.services.informer, c.slices.informer, c.imports.informer, c.exports.informer, c.byNamespace.namespaces.informer,
	}
}

// keyOf returns the key that stands for all objects of a name.
func keyOf(name mesh.ServiceName) reconcile.Key {
	return reconcile.Key{Kind: mcsv1.ServiceImportKindName, Namespace: name.Namespace, Name: name.Name}
}

// attempt syncs one name, and records why its import does not work.
func (c *Controller) attempt(ctx context.Context, key reconcile.Key) error {
	name := mesh.ServiceName{Namespace: key.Namespace, Name: key.Name}
	if key.Kind == mcsv1.ServiceExportKindName {
		return c.byNamespace.sync(ctx, name)
	}
	problem, err := c.sync(ctx, name)
	switch {
	case transient(err):
		return reconcile.ErrPending
	case err != nil:
		c.report(name, err.Error())
		return err
	case problem != "":
		if c.report(name, problem) {
			c.Log.Warn("a ServiceImport is not ready", "service", name.String(), "err", problem)
		}
		return reconcile.ErrPending
	}
	c.report(name, "")
	return nil
}

// transient reports whether an error comes from a cache that is behind, or from a namespace that is being deleted.
func transient(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}

// report records why an import does not work, or "" if it does. It reports whether that has changed.
func (c *Controller) report(name mesh.ServiceName, problem string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.problems[name]
	if problem == "" {
		delete(c.problems, name)
	} else {
		c.problems[name] = problem
	}
	return before != problem
}

// Checks returns warnings about imports and exports, or nothing.
func (c *Controller) Checks() []health.Check {
	checks := append(c.importChecks(), c.shareChecks()...)
	if c.watching.Load() {
		checks = append(checks, c.byNamespace.checks()...)
	}
	return checks
}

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
		ID: "service-imports", Status: health.Warn, Message: "pods without a sidecar may not reach these imports: " + hint.Several(names, 3),
		Hint: names[0] + ": " + c.problems[sorted[0]],
	}}
}
