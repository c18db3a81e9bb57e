package ondemand

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// An Envoy cluster of DNS names has no endpoints until Envoy has resolved one, so the request that loads a ServiceEntry would
// fail. The agent therefore withholds the listeners and routes that lead to such a cluster. With wait_for_warm_on_init, a
// silent DNS server would delay every other change too.

const (
	// resolveLimit is how long they are withheld at most. It is a resolver's usual timeout.
	resolveLimit = 5 * time.Second
	// maxLookups limits the clusters that are checked at once. Up to maxPending more wait.
	maxLookups = 32
)

// dnsCluster is an Envoy cluster whose endpoints are DNS names.
type dnsCluster struct {
	name      string
	endpoints []string
	since     time.Time
}

// resolving is the clusters that Envoy is resolving, and what waits for them. Loader.mu guards all but queue.
type resolving struct {
	queue   chan *dnsCluster // to Loader.Run; nil if the sidecar has no DNS server
	waiting map[string]bool
	given   xds.State // the last result of withhold
	// withheld are the listeners and routes of which Envoy lacks the newest version. The value is whether given does too.
	withheld map[string]bool
}

func newResolving(resolves bool) resolving {
	r := resolving{waiting: map[string]bool{}, withheld: map[string]bool{}}
	if resolves {
		r.queue = make(chan *dnsCluster, maxPending)
	}
	return r
}

// withhold returns a configuration in which each listener and route that leads to a waiting cluster is as it was before.
func (r *resolving) withhold(state xds.State) xds.State {
	changed, _ := xds.Diff(r.given, state, xds.ClusterType)
	for _, name := range changed {
		// A cluster that precedes its host's name is not loaded on demand. Delaying its listeners would delay its entry's rules.
		_, named := r.given.Get(xds.NameTableType, xdsname.HostOf(name))
		if _, had := r.given.Get(xds.ClusterType, name); named && !had {
			cluster, _ := state.Get(xds.ClusterType, name)
			r.add(cluster)
		}
	}
	if _, onDemand := state.Get(xds.OnDemandType, xds.OnDemandIndex); !onDemand {
		clear(r.waiting) // a connection without a listener would pass through
	}
	for name := range r.withheld {
		r.withheld[name] = false
	}
	for _, typeURL := range []string{xds.ListenerType, xds.RouteType} {
		changed, _ := xds.Diff(r.given, state, typeURL)
		var older []xds.Resource
		var absent []string
		for _, name := range changed {
			next, _ := state.Get(typeURL, name)
			if !r.waits(next) {
				continue
			}
			r.withheld[name] = true
			if old, had := r.given.Get(typeURL, name); had {
				older = append(older, old)
			} else {
				absent = append(absent, name)
			}
		}
		state = state.Apply(typeURL, older, absent)
	}
	r.given = state
	return state
}

// add makes a cluster wait, if all its endpoints are DNS names.
func (r *resolving) add(cluster xds.Resource) {
	c, next := &clusterv3.Cluster{}, &dnsCluster{name: cluster.Name, since: time.Now()}
	if cluster.Body.UnmarshalTo(c) != nil || c.GetType() != clusterv3.Cluster_STRICT_DNS && c.GetType() != clusterv3.Cluster_LOGICAL_DNS {
		return
	}
	for _, group := range c.GetLoadAssignment().GetEndpoints() {
		for _, e := range group.GetLbEndpoints() {
			name := e.GetEndpoint().GetAddress().GetSocketAddress().GetAddress()
			if _, err := netip.ParseAddr(name); err == nil {
				return
			}
			next.endpoints = append(next.endpoints, name)
		}
	}
	select {
	case r.queue <- next:
		r.waiting[next.name] = true
	default:
	}
}

// waits reports whether a resource names a waiting cluster.
func (r *resolving) waits(resource xds.Resource) bool {
	if len(r.waiting) == 0 {
		return false
	}
	for rest := range bytes.SplitSeq(resource.Body.GetValue(), []byte(xdsname.OutboundPrefix)) {
		for name := range r.waiting {
			if bytes.HasPrefix(rest, []byte(strings.TrimPrefix(name, xdsname.OutboundPrefix))) {
				return true
			}
		}
	}
	return false
}

// observe notes what Envoy has received. In the result, a withheld resource counts as one that Envoy has to acknowledge.
func (r *resolving) observe(link Link) Link {
	before := len(r.withheld)
	maps.DeleteFunc(r.withheld, func(_ string, still bool) bool { return link.Current && !still })
	link.Advanced, link.Applying = link.Advanced || len(r.withheld) < before, link.Applying || len(r.withheld) > 0
	return link
}

// awaitEndpoints ends the wait of a cluster once it has an endpoint. Envoy does not show a failed lookup, so the agent makes its own.
func (l *Loader) awaitEndpoints(ctx context.Context, c *dnsCluster) {
	ctx, cancel := context.WithDeadline(ctx, c.since.Add(resolveLimit))
	defer cancel()
	pause := time.Millisecond
	exists := slices.ContainsFunc(c.endpoints, func(name string) bool { return l.cfg.External.Exists(ctx, name) })
	for exists && !l.cfg.HasEndpoints(ctx, c.name) && backoff.Sleep(ctx, pause) {
		pause += pause / 2
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.resolving.waiting, c.name)
	l.outdated = l.outdated || len(l.resolving.withheld) > 0
	l.due.Ring()
}
