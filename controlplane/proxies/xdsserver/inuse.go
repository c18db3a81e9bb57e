package xdsserver

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// usage is what one connected proxy adds to [Server.InUse].
type usage struct {
	loaded, requested []mesh.Host
	all               bool
}

// InUse returns the hosts that connected sidecars have loaded, or wait for because of Config.Hold, and those that edge proxies
// have had connections to. The targets of routes and the backends of gateways are not included. all is true while a sidecar takes
// every host. On the leader, the result covers all replicas.
func (s *Server) InUse() (hosts map[mesh.Host]bool, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hosts = make(map[mesh.Host]bool, len(s.users))
	for host := range s.users {
		hosts[host] = true
	}
	return hosts, s.usersOfAll > 0
}

// WatchInUse returns a channel that receives at the start and after each change of InUse, until ctx ends.
func (s *Server) WatchInUse(ctx context.Context) <-chan struct{} { return s.usageChanged.Watch(ctx) }

// recount updates InUse after a change to a proxy's records. It needs mu.
func (s *Server) recount(id mesh.ProxyID, p *proxy) {
	var next usage
	r := p.current()
	// Until a proxy has been sent something, it is unknown whether it requests hosts.
	served := slices.ContainsFunc(r.types, func(t xds.TypeStatus) bool { return t.Version != "" })
	switch {
	case !r.connected:
	case id.Kind == mesh.Sidecar:
		next = usage{loaded: r.hosts, requested: p.used, all: served && !r.onDemand}
	case id.Kind == mesh.Edge:
		next.requested = p.used
	}
	old := p.usage
	if old.all == next.all && slices.Equal(old.loaded, next.loaded) && slices.Equal(old.requested, next.requested) {
		return
	}
	p.usage = next
	appeared := s.count(next, 1)
	if gone := s.count(old, -1); appeared || gone {
		s.usageChanged.Ring()
	}
}

// count adds or subtracts a usage, and reports whether InUse has changed.
func (s *Server) count(u usage, by int) (changed bool) {
	for _, host := range slices.Concat(u.loaded, u.requested) {
		before := s.users[host]
		if s.users[host] = before + by; before+by == 0 {
			delete(s.users, host)
		}
		changed = changed || before == 0 || before+by == 0
	}
	if u.all {
		changed = changed || s.usersOfAll == 0 || s.usersOfAll+by == 0
		s.usersOfAll += by
	}
	return changed
}
