// Package websocket gives WebSockets their own Envoy clusters.
//
// Envoy reports every close of an upgraded connection as a reset (https://github.com/envoyproxy/envoy/issues/24690). Over HTTP/2,
// outlier detection counts that as a failure. So a WebSocket uses a twin of its route's cluster, which ignores resets (cluster.go).
// HTTP/1.1 costs a TLS handshake for each WebSocket, so a twin uses it only if a DestinationRule says so. Package redirect keeps the
// reset from discarding the server's last messages.
//
// A twin costs as much memory as its original, so it exists only from the first handshake on. The routes for handshakes name it,
// and Envoy's on-demand filter holds that handshake while it requests the twin from the agent; the translator writes both.
// No control plane takes part.
//
// Rejected alternatives:
//   - Dedicated connections by default. In a burst, TLS handshakes time out and fail other users' requests.
//   - Choosing the HTTP version per request. Outlier detection would still count the closes.
//   - A twin for every host. It doubles the cost of hosts without WebSockets.
//   - One twin for all hosts. Handshakes would lose failover and consistent hashing.
package websocket

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Twins rewrites the configuration of one Envoy. The zero value is ready.
type Twins struct {
	changed bell.Bell

	mu sync.Mutex // guards requested
	// requested are the names of the originals. Envoy requests a twin only once, even if it is removed and needed again.
	requested map[string]bool

	// twinned are the requested clusters and their parts, as of so many requested ones. The Driver's goroutine owns both.
	twinned map[string]bool
	asOf    int
}

// Observe notes the twins that a request of Envoy subscribes to. Any goroutine may call it.
func (t *Twins) Observe(request xds.Request) {
	if request.TypeURL != xds.ClusterType {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range request.Subscribe {
		if original, ok := strings.CutPrefix(name, xdsname.TwinPrefix); ok {
			if t.requested == nil {
				t.requested = map[string]bool{}
			}
			t.requested[original] = true
			t.changed.Ring()
		}
	}
}

// Watch signals when the steps would give another result, as bell.Bell.Watch does.
func (t *Twins) Watch(ctx context.Context) <-chan struct{} { return t.changed.Watch(ctx) }

// Steps implements xdsproxy.Rewrite.
func (t *Twins) Steps() []rewrite.Step {
	return []rewrite.Step{{Prepare: t.choose, Each: rewrite.Funcs{
		xds.RouteType: rewrite.Try(withoutMissingTwins), xds.ClusterType: t.adding(twinCluster), xds.EndpointType: t.adding(twinAssignment),
	}}}
}

// withoutMissingTwins changes only the routes to a cluster that Envoy lacks.
func withoutMissingTwins(call *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	config, changed := &routev3.RouteConfiguration{}, false
	if err := r.Body.UnmarshalTo(config); err != nil {
		return r, err
	}
	for _, host := range config.VirtualHosts {
		changed = dropTwins(host, func(name string) bool { return call.Has(xds.ClusterType, name) }) || changed
	}
	if !changed {
		return r, nil
	}
	return xds.New(r.Name, config)
}

// choose updates t.twinned.
func (t *Twins) choose(pass *rewrite.Pass) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.twinned
	if t.asOf == len(t.requested) && !slices.ContainsFunc(pass.Changed[xds.ClusterType], func(name string) bool { return before[name] }) {
		return
	}
	t.twinned, t.asOf = map[string]bool{}, len(t.requested)
	for names := slices.Collect(maps.Keys(t.requested)); len(names) > 0; names = names[1:] {
		if !t.twinned[names[0]] {
			r, _ := pass.State.Get(xds.ClusterType, names[0])
			t.twinned[names[0]] = true
			names = append(names, partsOf(r)...)
		}
	}
	pass.RedoToggled(xds.ClusterType, before, t.twinned)
	pass.RedoToggled(xds.EndpointType, before, t.twinned)
}

func (t *Twins) adding(twinOf func(xds.Resource) (xds.Resource, error)) rewrite.Func {
	return func(call *rewrite.Call, r xds.Resource) xds.Resource {
		if t.twinned[r.Name] && call.Has(xds.ClusterType, r.Name) {
			if twin, err := twinOf(r); err == nil {
				call.Add(twin)
			}
		}
		return r
	}
}
