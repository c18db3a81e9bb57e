// Package inuse finds the services of other clusters on which this cluster's traffic depends. In a large federation, a
// control plane keeps streams only to their exporters.
package inuse

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/eligibility"
)

// pause is the least time between two passes over the services in use.
const pause = 20 * time.Millisecond

// Config configures a tracker. All functions are required.
type Config struct {
	Snapshot func() *world.Snapshot
	Watch    func(context.Context) <-chan struct{}
	// Loaded returns the hosts that sidecars hold or wait for and that edge proxies use, and whether a sidecar holds every host.
	Loaded      func() (hosts map[mesh.Host]bool, all bool)
	WatchLoaded func(context.Context) <-chan struct{}
	// SparseAbove is the argument of [peering.Options.SparseAbove].
	SparseAbove int
}

// tracker follows the use of services for one federation core.
type tracker struct {
	config  Config
	current atomic.Pointer[use]

	// The other fields are owned by the goroutine of watch.
	seen     *world.Snapshot
	named    map[mesh.Host]bool // by rules and settings
	headless map[mesh.ServiceName]bool
	targets  map[mesh.Host]targets
}

// use is immutable.
type use struct {
	all      bool
	services map[mesh.ServiceName]bool
}

// targets are the hosts to which the routes of one host lead.
type targets struct {
	from  *mesh.Import
	hosts map[mesh.Host]bool
}

// Options returns the options with which a federation core follows the use of services.
func Options(c Config) peering.Options {
	t := newTracker(c)
	return peering.Options{Uses: t.uses, WatchUses: t.watch}.SparseAbove(c.SparseAbove)
}

func newTracker(c Config) *tracker {
	t := &tracker{config: c, seen: &world.Snapshot{}, headless: map[mesh.ServiceName]bool{}}
	t.current.Store(&use{})
	return t
}

func (t *tracker) uses() peering.Uses {
	u := t.current.Load()
	return func(_, namespace, name string) bool {
		return u.all || u.services[mesh.ServiceName{Namespace: namespace, Name: name}]
	}
}

// watch may be called once.
func (t *tracker) watch(ctx context.Context) <-chan struct{} {
	changed := make(chan struct{}, 1)
	state, loaded := t.config.Watch(ctx), t.config.WatchLoaded(ctx)
	t.step()
	go func() {
		for backoff.Sleep(ctx, pause) {
			select {
			case <-state:
			case <-loaded:
			case <-ctx.Done():
				return
			}
			if t.step() {
				select {
				case changed <- struct{}{}:
				default:
				}
			}
		}
	}()
	return changed
}

// step reports whether the use has changed.
func (t *tracker) step() bool {
	s, next := t.config.Snapshot(), &use{}
	switch {
	case s.Identity == nil:
	case len(s.Identity.Members) <= cmp.Or(t.config.SparseAbove, peering.DefaultFullMesh):
		next.all = true
	default:
		t.follow(s)
		var loaded map[mesh.Host]bool
		if loaded, next.all = t.config.Loaded(); !next.all {
			next.services = t.services(s, loaded)
		}
	}
	last := t.current.Swap(next)
	return last.all != next.all || !maps.Equal(last.services, next.services)
}

// follow updates what depends only on the snapshot.
func (t *tracker) follow(s *world.Snapshot) {
	old := t.seen
	t.seen = s
	for name := range immutable.Diff(old.Imports, s.Imports) {
		if i := s.Imports.At(name); i != nil && i.Resolution.Headless {
			t.headless[name] = true
		} else {
			delete(t.headless, name)
		}
	}
	if !s.Rules.Same(old.Rules) || !s.Global.Same(old.Global) {
		t.targets = nil
	}
	if !s.Aliases.ByName.Same(old.Aliases.ByName) {
		t.targets, t.named = nil, nil
	}
	if t.named == nil || !s.Senders.Same(old.Senders) || !s.Fronts.Same(old.Fronts) || !s.Access.Same(old.Access) || s.Mesh != old.Mesh {
		t.named = named(s)
	}
}

// named returns the hosts that proxies may call without loading them first: the targets of routes, the backends of
// gateways, authorization servers and rate limit servers.
func named(s *world.Snapshot) map[mesh.Host]bool {
	out := map[mesh.Host]bool{}
	for host := range s.Senders.Keys() {
		out[s.Aliases.Resolve(host)] = true
	}
	for _, front := range s.Fronts.All() {
		for _, route := range front.Routes {
			route.AddTargets(out)
		}
	}
	for _, gate := range s.Access.All() {
		for _, access := range gate.All {
			if access.Shared != nil {
				out[access.Shared.Server.Host] = true
			}
			for _, host := range access.Extension.Hosts() {
				out[mesh.Host(host)] = true
			}
		}
	}
	for _, host := range s.Mesh.AuthorizerHosts() {
		out[host] = true
	}
	return out
}

func (t *tracker) services(s *world.Snapshot, loaded map[mesh.Host]bool) map[mesh.ServiceName]bool {
	// Clients of a headless Service connect to pod IPs, which nothing announces beforehand.
	out, known := maps.Clone(t.headless), t.targets
	t.targets = map[mesh.Host]targets{}
	add := func(host mesh.Host) {
		name, ok := imported(s, host)
		if !ok {
			return
		}
		out[name] = true
		found, i := known[host], s.Imports.At(name)
		if found.from != i {
			found = targets{i, targetsOf(s, host)}
		}
		t.targets[host] = found
		for target := range found.hosts {
			if name, ok := imported(s, target); ok {
				out[name] = true
			}
		}
	}
	for _, hosts := range []map[mesh.Host]bool{loaded, t.named} {
		for host := range hosts {
			add(host)
		}
	}
	return out
}

// imported returns the service whose exporters serve a host, and false if only this cluster does.
func imported(s *world.Snapshot, host mesh.Host) (mesh.ServiceName, bool) {
	name, clusterSet, ok := mesh.ParseHost(host)
	return name, ok && (clusterSet || s.Global.At(name) != nil)
}

func targetsOf(s *world.Snapshot, host mesh.Host) map[mesh.Host]bool {
	if h := build.AnyHost(s, host); h != nil {
		return h.Targets()
	}
	return nil
}

// Unconfirmed reports whether a host, or a target of its routes, depends on endpoints from an exporter to which no stream is
// open yet. They may be hours old. An exporter that is known to be unreachable does not count, and neither does a service
// that has a ready endpoint in this cluster or behind an open stream.
func Unconfirmed(s *world.Snapshot, host mesh.Host) bool {
	if _, ok := imported(s, host); !ok {
		return false
	}
	unconfirmed := func(host mesh.Host) bool {
		name, ok := imported(s, host)
		i := s.Imports.At(name)
		return ok && i != nil && awaitsExporter(s, i)
	}
	return unconfirmed(host) || slices.ContainsFunc(slices.Collect(maps.Keys(targetsOf(s, host))), unconfirmed)
}

func awaitsExporter(s *world.Snapshot, i *mesh.Import) bool {
	idle := func(e mesh.Exporter) bool {
		c := s.Remote.At(e.Cluster)
		return e.Local == nil && c != nil && !c.Lost && !c.Reachable
	}
	if !slices.ContainsFunc(i.Exporters, idle) {
		return false
	}
	confirmed := func(v eligibility.Verdict) bool {
		c := s.Remote.At(v.Cluster)
		return v.Preferred() && (v.Cluster == s.Identity.Self || c != nil && c.Reachable && !c.Lost)
	}
	h := build.Host(s, i.Service.ClusterSetHost())
	return !slices.ContainsFunc(h.Ports, func(p mesh.Port) bool {
		return slices.ContainsFunc(translate.Destination{Host: h, Port: p, Rules: h.For("")}.Verdicts(""), confirmed)
	})
}
