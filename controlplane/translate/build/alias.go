package build

import (
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// AnyHost is [Host], but also returns the hosts that have only routes.
func AnyHost(s *world.Snapshot, host mesh.Host) *translate.Host { return anyHost(s, selfOf(s), host) }

func anyHost(s *world.Snapshot, self translate.Self, host mesh.Host) *translate.Host {
	h := makeHost(s, self, host)
	if h == nil {
		h = routesOnlyHost(s, self, host)
	}
	if h == nil || s.Aliases.ByName.Len() == 0 {
		return h
	}
	behind := map[mesh.Host]bool{}
	for _, target := range slices.AppendSeq([]mesh.Host{host}, maps.Keys(h.Targets())) {
		if to := s.Aliases.Resolve(target); to != target {
			behind[to] = true
		}
	}
	h.AliasedTargets = slices.Sorted(maps.Keys(behind))
	if h.RoutesOnly {
		return h
	}
	for _, name := range s.Aliases.Of(host) {
		if world.HasRoutes(s, name) {
			h.Aliases = append(h.Aliases, anyHost(s, self, name))
		}
	}
	for _, rival := range h.Rivals {
		rival.Aliases, rival.AliasedTargets = h.Aliases, h.AliasedTargets
	}
	return h
}

// routesOnlyHost makes the host of an ExternalName Service, or of a name that only routes define; nil if it is neither.
func routesOnlyHost(s *world.Snapshot, self translate.Self, host mesh.Host) *translate.Host {
	alias, routed := s.Aliases.ByName.At(host), world.IsRoutedHost(s, host)
	if alias == nil && !routed {
		return nil
	}
	service := &mesh.Service{}
	service.Name, _ = mesh.ServiceOf(host)
	h := translate.LocalHost(self, service, &mesh.Backends{}, nil, s.Rules.At(host), netip.Addr{})
	if routed {
		h.VIP = s.VIP(host)
	}
	if alias != nil {
		service.Ports, service.ExportTo = alias.Declared.Ports, alias.Declared.ExportTo
		h.AliasOf, h.Audience = s.Aliases.Resolve(host), s.Mesh.Defaults().Audience(service.Name.Namespace, service)
		if !s.OnKubernetes() { // no other DNS server knows the name
			h.Alias = s.VIP(h.AliasOf)
		}
	}
	h.RoutesOnly, h.HostOwners, h.Ports = true, s.Mesh.Owners(), world.RoutedPorts(s, host, service.Ports)
	return h
}

// markRoutesOnly reports the hosts that have only routes, or depend on one, and that may have changed.
func (st *step) markRoutesOnly(changed func(mesh.Host)) {
	old, now := st.old, st.new
	if now.Aliases.ByName.Len()+old.Aliases.ByName.Len() == 0 && !st.self.Protocols.RouteByHost {
		return
	}
	due := slices.Collect(immutable.Diff(old.Rules, now.Rules))
	for _, alias := range attach.ChangedAliases(old.Aliases, now.Aliases) {
		changed(alias)
		changed(old.Aliases.Resolve(alias))
		due = append(due, alias)
		if of := st.referrers.At(alias); of != nil {
			for referrer := range of.Keys() {
				changed(referrer)
			}
		}
	}
	for host := range immutable.Diff(old.VIPs, now.VIPs) {
		due = append(append(due, host), now.Aliases.Of(host)...)
	}
	for name := range immutable.Diff(old.Services, now.Services) {
		due = append(append(due, world.RoutedSiblings(old, name.LocalHost())...), world.RoutedSiblings(now, name.LocalHost())...)
	}
	if st.everyHost {
		due = slices.AppendSeq(slices.AppendSeq(due, now.Rules.Keys()), now.Aliases.ByName.Keys())
	}
	for _, host := range due {
		if now.Aliases.ByName.At(host) != nil || world.IsRoutedHost(now, host) {
			changed(host)
			changed(now.Aliases.Resolve(host))
		}
	}
}

// withAliased returns the targets of routes together with the hosts of which they are aliases.
func (p Plan) withAliased(targets []mesh.Host) []mesh.Host {
	for _, target := range targets {
		if b := p.hosts.At(target); b != nil && b.host.AliasOf != "" {
			targets = append(targets, b.host.AliasOf)
		}
	}
	return targets
}
