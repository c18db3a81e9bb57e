// Package gatewayapi is the Kubernetes side of the Gateway API. The [Controller] runs in the leader, and writes the status of
// classes, Gateways, ListenerSets and routes; package attach decides what that status says. The [Provisioner] runs under a service account of
// its own, and gives each Gateway its Deployment and Service. The two communicate only through the API server.
//
// Injection supplies the container, so all gateways share their image settings and security context. The provisioner sets the replica
// count once, under another field manager, so that users and autoscalers own it.
//
// The control plane reads listeners' Secrets through Roles that name them. Copies would spread the keys, and renewals would depend on
// the provisioner.
//
// A ListenerSet's listeners become servers of its Gateway, so the translator has no case for them.
//
// Status describes what is served. The leader derives it from the proxies' snapshot, once that has the object's current generation.
//
// The provisioner follows Istio's revision labels, so each Gateway has one owner. It takes over Istio's objects in place, so a move
// back needs nothing from Isthmus. A second Deployment would lose Istio's autoscaler and disruption budget, and need an ordered
// hand-over.
package gatewayapi

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const (
	// tick is the pause between two looks at all objects, and so batches changes. It is skipped if nothing has changed.
	tick = 200 * time.Millisecond

	// manager is also the provisioner's field manager, so that it owns the fields that release 0.3.0 applied.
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
	Monitor      *reconcile.Monitor
	Log          *slog.Logger
}

// Controller writes the status of the Gateway API's objects.
type Controller struct {
	Config
	*caches
}

// New returns a controller. It starts nothing.
func New(c Config) *Controller {
	out := &Controller{Config: c, caches: newCaches(c.Client, c.Log)}
	out.changed = func(_ string, _, _ *unstructured.Unstructured) { out.recheck.Store(true) }
	return out
}

// Run reconciles until ctx ends. Routes have a queue of their own, so that a thousand new ones do not delay a Gateway.
func (c *Controller) Run(ctx context.Context) error {
	defer c.Monitor.Include("provisioner", c.provisioningReport)()
	gateways := reconcile.New(reconcile.Config{Name: "gateway-status", Sync: c.sync, Monitor: c.Monitor, Log: c.Log})
	routes := reconcile.New(reconcile.Config{Name: "route-status", Sync: c.sync, Monitor: c.Monitor, Log: c.Log})
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { gateways.Run(ctx, nil) })
	running.Go(func() { routes.Run(ctx, nil) })
	seen, attached := &world.Snapshot{}, append(config.RouteKinds(), config.KindListenerSet, config.KindBackendTLSPolicy)
	c.follow(ctx, apiSources(attached...), []source{sourceOf(scope{kind: "Service"}, services, managedSelector)}, func() {
		if s := c.Snapshot(); s != nil && s.Ready && (c.recheck.Swap(false) || !sameInputs(seen, s)) {
			c.queueStale(s, gateways, classKind, config.KindAPIGateway)
			c.queueStale(s, routes, attached...)
			seen = s
		}
	})
	return nil
}

func sameInputs(a, b *world.Snapshot) bool {
	return a.GatewayAPI.Same(b.GatewayAPI) && a.Objects.Same(b.Objects) && a.Findings.Same(b.Findings) && a.Imports.Same(b.Imports) &&
		a.Secrets.Same(b.Secrets) && a.Gateways.Same(b.Gateways)
}

// queueStale queues the objects whose status differs from what a snapshot implies.
func (c *Controller) queueStale(s *world.Snapshot, queue *reconcile.Queue, kinds ...string) {
	for _, kind := range kinds {
		for _, u := range c.list(kind) {
			if !c.isOutdated(u) && c.status(s, kind, u) != nil {
				queue.Recheck(keyOf(kind, u))
			}
		}
	}
}

// sync writes the status of one object, if it still differs.
func (c *Controller) sync(ctx context.Context, key reconcile.Key) error {
	u, _ := c.cached(key.Kind, key.Namespace, key.Name)
	s := c.Snapshot()
	if u == nil || s == nil {
		return nil
	}
	if next := c.status(s, key.Kind, u); next != nil {
		return c.writeStatus(ctx, key.Kind, u, next)
	}
	return nil
}

// status returns the status to write for an object, or nil.
func (c *Controller) status(s *world.Snapshot, kind string, u *unstructured.Unstructured) any {
	switch kind {
	case classKind:
		return classStatus(u)
	case config.KindAPIGateway:
		return c.gatewayStatus(s, u)
	case config.KindListenerSet:
		return c.listenerSetStatus(s, u)
	}
	if o := compiled(s, kind, u); o != nil && o.BackendTLS != nil {
		return policyStatus(s, o, u)
	} else if o != nil {
		return routeStatus(s, o, u)
	}
	return nil
}

// provisioningReport lists the Gateways that have the provisioner's condition. The provisioner itself opens no port.
func (c *Controller) provisioningReport() (out reconcile.Report) {
	for _, u := range c.list(config.KindAPIGateway) {
		if failed := provisioningFailure(u); failed != nil {
			key := keyOf(config.KindAPIGateway, u)
			out.Failures = append(out.Failures, reconcile.Failure{Key: key, Message: failed.Message, Since: failed.LastTransitionTime.Time})
		}
	}
	return out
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
