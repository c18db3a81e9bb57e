package ondemand

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"isthmus.dev/isthmus/proxy/dns/external"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	// maxAliases limits the names of wildcards that have listeners of their own. Connections to others pass through the agent.
	maxAliases = 256
	// aliasIdle is how long those listeners stay without a query or a connection.
	aliasIdle = 5 * time.Minute
)

// alias is a name of a wildcard host, for whose address Envoy gets copies of the wildcard's listeners.
type alias struct {
	name string
	// entry is the wildcard. A more specific entry does not replace it, which would close the open connections.
	entry *external.Entry
	used  time.Time
	// copies are by port, and nil until they have been published. ready is set once Envoy has them.
	copies map[uint32]aliasCopy
	ready  bool
}

// useAlias marks an alias as used, and requests its listeners. It returns nil if it gets none.
func (l *Loader) useAlias(address netip.Addr, to external.Destination) *alias {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.aliases[address]
	if a == nil || a.name != to.Name {
		if !to.Alias || to.Entry == nil || len(l.aliases) >= maxAliases {
			return nil
		}
		a = &alias{name: to.Name, entry: to.Entry}
		l.aliases[address] = a
		l.outdated = true
		l.due.Ring()
	}
	a.used = time.Now()
	return a
}

// awaitAlias waits until Envoy has the listeners of an alias, at most for limit, and returns their ports.
func (l *Loader) awaitAlias(ctx context.Context, a *alias, limit time.Duration) (ports []uint32) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		l.mu.Lock()
		ready, copies, changed := a.ready, a.copies, l.changed
		l.mu.Unlock()
		if ready {
			for port := range copies {
				ports = append(ports, port)
			}
			return ports
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// confirmAliases notes that Envoy has the latest configuration. It reports whether that ends a wait. l.mu must be held.
func (l *Loader) confirmAliases() (confirmed bool) {
	for _, a := range l.aliases {
		if a.copies != nil && !a.ready {
			a.ready, confirmed = true, true
		}
	}
	return confirmed
}

// connectedExternal marks what a connection to an external name depends on as used. l.mu must be held.
func (l *Loader) connectedExternal(address netip.Addr, now time.Time) {
	if a := l.aliases[address]; a != nil {
		a.used = now
	}
	if to, ok := l.cfg.External.At(address); ok {
		l.hosts.connected(to.Real, now)
		if to.Entry != nil {
			l.hosts.connected(to.Entry.VIP, now)
		}
	}
}

// expireAliases drops the listeners of idle aliases. l.mu must be held.
func (l *Loader) expireAliases(now time.Time) {
	for address, a := range l.aliases {
		if now.Sub(a.used) >= aliasIdle {
			delete(l.aliases, address)
			l.outdated = true
		}
	}
}

// Outdated reports whether the steps would give another result for the same state.
func (l *Loader) Outdated() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outdated
}

// aliasStep adds the listeners and routes of the aliases, once their originals are no longer withheld.
func (l *Loader) aliasStep() rewrite.Step {
	var before, routes map[string]bool
	return rewrite.Step{
		Source: func(state xds.State) xds.State {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.outdated, before = false, routes
			state, routes = l.withAliases(l.resolving.withhold(state))
			return state
		},
		Prepare: func(pass *rewrite.Pass) { pass.RedoToggled(xds.RouteType, before, routes) },
		Each: rewrite.Funcs{xds.RouteType: func(call *rewrite.Call, r xds.Resource) xds.Resource {
			if !routes[r.Name] {
				return r
			}
			if copied, err := forAnyHost(r); err != nil {
				l.cfg.Log.Warn("cannot copy the routes of a wildcard host", "routes", r.Name, "err", err)
			} else {
				call.Add(copied)
			}
			return r
		}},
	}
}

// withAliases adds the listeners of the aliases to a configuration, and names the routes of which they need copies.
// l.mu must be held.
func (l *Loader) withAliases(state xds.State) (xds.State, map[string]bool) {
	if len(l.aliases) == 0 {
		return state, nil
	}
	var listeners []xds.Resource
	routes := map[string]bool{}
	for address, a := range l.aliases {
		current := l.cfg.External.Entry(a.entry.Host)
		if current == nil || current.Host != a.entry.Host {
			a.copies, a.ready = nil, true
			delete(l.aliases, address)
			continue
		}
		a.entry = current
		if err := a.renew(state, address); err != nil {
			l.cfg.Log.Warn("cannot copy the listeners of a wildcard host", "host", a.name, "err", err)
		}
		for _, c := range a.copies {
			listeners = append(listeners, c.listener)
			routes[c.routes] = true
		}
	}
	return state.Apply(xds.ListenerType, listeners, nil), routes
}

// retarget returns the destination with which a connection returns to Envoy. On a port that no ServiceEntry lists, that is the
// real address of an external name, to which the outbound traffic policy then applies.
func (l *Loader) retarget(ctx context.Context, to netip.AddrPort) netip.AddrPort {
	d, ok := l.cfg.External.At(to.Addr())
	if !ok || l.reassigned(ctx, to.Addr(), d) {
		return to
	}
	if !d.Entry.Lists(to.Port()) {
		if address := l.cfg.External.Real(ctx, to.Addr()); address.IsValid() {
			return netip.AddrPortFrom(address, to.Port())
		}
		return to
	}
	// An alias has copies of its wildcard's listeners. If that cannot be loaded, socketFor fails too.
	if e, _ := l.use("", d.Entry.VIP); e != nil && l.await(ctx, e, func() bool { return e.loaded }) != nil {
		return netip.AddrPortFrom(d.Entry.VIP, to.Port())
	}
	if a := l.useAlias(to.Addr(), d); a != nil && slices.Contains(l.awaitAlias(ctx, a, loadLimit), uint32(to.Port())) {
		return to
	}
	return netip.AddrPortFrom(d.Entry.VIP, to.Port())
}

// reassigned reports whether the control plane has given the VIP of a deleted entry to another host.
func (l *Loader) reassigned(ctx context.Context, address netip.Addr, d external.Destination) (yes bool) {
	if d.Alias || d.Entry != nil && d.Entry.VIP == address {
		return false
	}
	e, err := l.use("", address)
	if err != nil || e == nil {
		return false
	}
	err = l.await(ctx, e, func() bool {
		yes = e.answer != nil && e.answer.host != "" && e.answer.host != d.Name
		return e.answer != nil
	})
	return err == nil && yes
}

// aliasListens reports whether Envoy has been given a copied listener for a destination.
func (l *Loader) aliasListens(to netip.AddrPort) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.aliases[to.Addr()]
	return a != nil && a.copies[uint32(to.Port())].version != ""
}
