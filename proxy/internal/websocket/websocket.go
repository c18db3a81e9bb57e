// Package websocket gives WebSockets their own Envoy clusters.
//
// Envoy reports every close of an upgraded connection as a reset (https://github.com/envoyproxy/envoy/issues/24690). Over HTTP/2,
// a reset discards the messages that are still buffered, and outlier detection counts it as a failure. So a WebSocket uses a twin
// of its route's cluster, which ignores resets (cluster.go). HTTP/1.1 keeps the messages too, but costs a TLS handshake for each
// WebSocket, so a twin uses it only if a DestinationRule says so.
//
// A twin costs as much memory as its original, so it exists only from the first handshake on. The routes for handshakes name it
// (route.go), and Envoy's on-demand filter holds that handshake while it requests the twin from the agent (listener.go).
// No control plane takes part. docs/design/routing.md#websockets gives the reasons.
package websocket

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/xds"
)

// twinPrefix precedes the original's name in that of a twin.
const twinPrefix = "websocket|"

// Twins rewrites the configuration of one Envoy. The zero value is ready.
type Twins struct {
	changed bell.Bell

	mu sync.Mutex // guards requested
	// requested are the names of the originals. Envoy requests a twin only once, even if it is removed and needed again.
	requested map[string]bool

	// Owned by the caller of Apply.
	listeners, routes, clusters, assignments cache
}

// Observe notes the twins that a request of Envoy subscribes to. Any goroutine may call it.
func (t *Twins) Observe(request xds.Request) {
	if request.TypeURL != xds.ClusterType {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range request.Subscribe {
		if original, ok := strings.CutPrefix(name, twinPrefix); ok {
			if t.requested == nil {
				t.requested = map[string]bool{}
			}
			t.requested[original] = true
			t.changed.Ring()
		}
	}
}

// Watch signals when Apply would give another result, as bell.Bell.Watch does.
func (t *Twins) Watch(ctx context.Context) <-chan struct{} { return t.changed.Watch(ctx) }

// Apply returns the configuration that Envoy should get in place of state. Only one goroutine may call it.
func (t *Twins) Apply(state xds.State) xds.State {
	for r := range state.All(xds.ListenerType) {
		t.listeners.keep(state, r, withLoader)
	}
	for r := range state.All(xds.RouteType) {
		t.routes.keep(state, r, withHandshakeRoutes)
	}
	t.mu.Lock()
	names := slices.Collect(maps.Keys(t.requested))
	t.mu.Unlock()
	for i := 0; i < len(names); i++ {
		if r, ok := state.Get(xds.ClusterType, names[i]); ok && t.clusters.next[r.Name] == nil {
			names = append(names, t.clusters.keep(state, r, twinCluster).parts...)
			if r, ok := state.Get(xds.EndpointType, r.Name); ok {
				t.assignments.keep(state, r, twinAssignment)
			}
		}
	}
	return state.Apply(xds.ListenerType, t.listeners.turn(), nil).Apply(xds.RouteType, t.routes.turn(), nil).
		Apply(xds.ClusterType, t.clusters.turn(), nil).Apply(xds.EndpointType, t.assignments.turn(), nil)
}

// derivation is what is made of one version of a resource.
type derivation struct {
	from string // the version
	// result has no Body if the resource needs no change.
	result xds.Resource
	// exists has the clusters on whose existence the result depends.
	exists map[string]bool
	// parts are the clusters of an aggregate cluster.
	parts []string
}

// cache holds the derivations of the previous call of Apply, and of the current one, by the name of their source.
type cache struct{ last, next map[string]*derivation }

// keep adds the derivation of a resource to the current ones. It calls derive only if the previous one is out of date.
// A resource for which derive fails stays as it is, and Envoy reports what is wrong with it.
func (c *cache) keep(state xds.State, r xds.Resource, derive func(xds.State, xds.Resource) (derivation, error)) *derivation {
	d := c.last[r.Name]
	if d == nil || d.from != r.Version || !d.holdsIn(state) {
		fresh, err := derive(state, r)
		if err != nil {
			fresh = derivation{}
		}
		fresh.from = r.Version
		d = &fresh
	}
	if c.next == nil {
		c.next = make(map[string]*derivation, len(c.last))
	}
	c.next[r.Name] = d
	return d
}

func (d *derivation) holdsIn(state xds.State) bool {
	for name, existed := range d.exists {
		if _, exists := state.Get(xds.ClusterType, name); exists != existed {
			return false
		}
	}
	return true
}

// turn returns the current results, and makes them the previous ones.
func (c *cache) turn() (results []xds.Resource) {
	for _, d := range c.next {
		if d.result.Body != nil {
			results = append(results, d.result)
		}
	}
	c.last, c.next = c.next, nil
	return results
}

// repack is deterministic, because Envoy drains a filter chain whose bytes change.
func repack(into *anypb.Any, m proto.Message) error {
	return anypb.MarshalFrom(into, m, proto.MarshalOptions{Deterministic: true})
}

// pack is for constant messages, whose encoding cannot fail.
func pack(m proto.Message) *anypb.Any {
	a := &anypb.Any{}
	if err := repack(a, m); err != nil {
		panic(err)
	}
	return a
}
