// Package gatewayapi is the Kubernetes side of the Gateway API. The [Controller] runs in the leader, and writes the status of
// classes, Gateways and routes; package attach decides what that status says. The [Provisioner] runs under a service account of
// its own, and gives each Gateway its Deployment and Service. The two communicate only through the API server.
package gatewayapi

import (
	"context"
	"log/slog"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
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
	Log          *slog.Logger
}

// Controller writes the status of the Gateway API's objects.
type Controller struct {
	Config
	*reconciler
	// written has the resourceVersion from which each status was last written, until the informer has a later one. Run owns it.
	written map[types.UID]string
}

// New returns a controller. It starts nothing.
func New(c Config) *Controller {
	return &Controller{Config: c, reconciler: newReconciler(c.Client, c.Log)}
}

// Run reconciles until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	seen := &world.Snapshot{}
	c.run(ctx, c.discover, func(ctx context.Context) {
		if s := c.Snapshot(); s != nil && s.Ready && c.beginPass(!sameInputs(seen, s)) {
			c.pass(ctx, s)
			seen = s
		}
	})
	return nil
}

func sameInputs(a, b *world.Snapshot) bool {
	return a.GatewayAPI.Same(b.GatewayAPI) && a.Objects.Same(b.Objects) && a.Findings.Same(b.Findings) && a.Imports.Same(b.Imports) &&
		a.Secrets.Same(b.Secrets) && a.Gateways.Same(b.Gateways)
}

// discover starts watching the kinds whose CRDs have appeared.
func (c *Controller) discover(ctx context.Context) {
	if c.watchGateways(ctx, config.RouteKinds()...) {
		c.watch(ctx, scope{kind: "Service"}, services, managedSelector)
	}
}

// pass brings every object up to date with a snapshot. It writes only what differs.
func (c *Controller) pass(ctx context.Context, s *world.Snapshot) {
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
				if c.writeStatus(ctx, kind, u, next) {
					c.written[u.GetUID()], c.again = u.GetResourceVersion(), true
				}
				limit--
			}
		}
	}
	each(classKind, -1, func(u *unstructured.Unstructured) any { return classStatus(u) })
	each(config.KindAPIGateway, -1, func(u *unstructured.Unstructured) any { return c.gatewayStatus(s, u) })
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
