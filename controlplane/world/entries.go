package world

import (
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// groupEntries merges the ServiceEntries of each changed host. The oldest group becomes the service of the host's name, and the
// others become its rivals.
func (f *folding) groupEntries() {
	f.grouped = map[mesh.ServiceName]*mesh.Service{}
	f.redefineCovered()
	var hosts []mesh.ServiceName
	for name := range f.redefined {
		if name.Namespace == "" {
			hosts = append(hosts, name)
		}
	}
	for _, name := range hosts {
		if old := f.old.Services.At(name); old != nil {
			for _, rival := range old.Outside.Rivals {
				f.redefined[rival] = true
			}
		}
		groups := f.groups(mesh.Host(name.Name))
		for i, group := range groups {
			if i > 0 {
				group.Name = mesh.RivalName(mesh.Host(name.Name), group.Outside.Object)
				groups[0].Outside.Rivals = append(groups[0].Outside.Rivals, group.Name)
			}
			f.grouped[group.Name], f.redefined[group.Name] = group, true
		}
	}
}

// groups returns the merged ServiceEntries of a host, oldest first.
func (f *folding) groups(host mesh.Host) []*mesh.Service {
	var groups []*mesh.Service
	byNamespace := map[string][]*mesh.Service{}
	for _, entry := range f.state.EntriesFor(string(host)) {
		service, outside := *entry, *entry.Outside
		service.Outside = &outside
		others := byNamespace[entry.Home()]
		if i := slices.IndexFunc(others, func(group *mesh.Service) bool { return mergeable(group, &service) }); i >= 0 {
			merge(others[i], &service)
			continue
		}
		groups, byNamespace[entry.Home()] = append(groups, &service), append(others, &service)
	}
	for _, group := range groups {
		f.limit(group)
	}
	groups = f.pinned(host, groups)
	for _, group := range groups {
		f.splitAddresses(group)
	}
	return groups
}

// pinned keeps the groups of one namespace if the host is an external authorizer, so that no workload's namespace can stand
// in for the server that checks its requests. Unless MeshSettings names the namespace, it is that of the oldest entry, preferring one
// that is exported to all.
func (f *folding) pinned(host mesh.Host, groups []*mesh.Service) []*mesh.Service {
	namespace, is := f.state.Mesh.AuthorizerAt(host)
	if !is || len(groups) == 0 {
		return groups
	}
	if namespace == "" {
		namespace = groups[max(0, slices.IndexFunc(groups, func(s *mesh.Service) bool { return s.Outside.Sees("") }))].Home()
	}
	return slices.DeleteFunc(groups, func(s *mesh.Service) bool { return s.Home() != namespace })
}

// splitAddresses moves the addresses that an older entry claims too into Contested.
func (f *folding) splitAddresses(group *mesh.Service) {
	o := group.Outside
	all := o.Addresses
	o.Addresses = nil
	for _, address := range all {
		if oldest := f.state.EntriesFor(address.String())[0]; oldest.Name == group.Name && o.Has(oldest.Outside.Object) {
			o.Addresses = append(o.Addresses, address)
		} else {
			o.Contested = append(o.Contested, address)
		}
	}
}

// mergeable reports whether two entries of one namespace describe the same service. As in Istio they must agree on
// resolution, workloadSelector and exportTo. Entries with different addresses stay apart, so that no address leads to the
// other's endpoints.
func mergeable(a, b *mesh.Service) bool {
	x, y := a.Outside, b.Outside
	sorted := func(all []netip.Addr) []netip.Addr { return slices.SortedFunc(slices.Values(all), netip.Addr.Compare) }
	return x.Resolution == y.Resolution && slices.Equal(x.Namespaces, y.Namespaces) && maps.Equal(a.Selector, b.Selector) &&
		(len(x.Ranges) == 0 || len(y.Ranges) == 0 || x.KeepsDestination == y.KeepsDestination && slices.Equal(x.Ranges, y.Ranges)) &&
		(len(x.Addresses) == 0 || len(y.Addresses) == 0 || slices.Equal(sorted(x.Addresses), sorted(y.Addresses)))
}

// merge adds a newer entry's ports and endpoints to a group. Each endpoint serves only the ports of its own entry. Where the
// two disagree on a port's protocol, the group keeps the port.
func merge(group, entry *mesh.Service) {
	o := group.Outside
	if len(o.Merged) == 0 {
		own := o.Endpoints
		o.Endpoints, group.Ports = nil, slices.Clone(group.Ports)
		addEndpoints(o, own, group.Ports)
	}
	o.Merged = append(o.Merged, entry.Outside.Object)
	var served []mesh.Port
	for _, p := range entry.Ports {
		had, ok := group.Port(p.Number)
		if !ok {
			group.Ports = append(group.Ports, p)
		}
		if !ok || had.Protocol == p.Protocol {
			served = append(served, p)
		}
	}
	slices.SortFunc(group.Ports, func(a, b mesh.Port) int { return int(a.Number) - int(b.Number) })
	addEndpoints(o, entry.Outside.Endpoints, served)
	if len(o.Addresses) == 0 {
		o.Addresses = entry.Outside.Addresses
	}
	if len(o.Ranges) == 0 {
		o.Ranges, o.KeepsDestination = entry.Outside.Ranges, entry.Outside.KeepsDestination
	}
	if names := slices.Concat(o.Names, entry.Outside.Names); len(names) > 0 {
		if len(o.Names) == 0 || len(entry.Outside.Names) == 0 {
			names = append(names, group.Name.Name) // the default of the entry that lists none
		}
		slices.Sort(names)
		o.Names = slices.Compact(names)
	}
}

// addEndpoints adds endpoints for some ports, except where the group has the same address and target port already.
func addEndpoints(o *mesh.Outside, endpoints []mesh.Endpoint, ports []mesh.Port) {
	before := o.Endpoints
	for _, e := range endpoints {
		targets := map[uint32]uint32{}
		for _, p := range ports {
			target, _ := e.Target(p)
			if !slices.ContainsFunc(before, func(had mesh.Endpoint) bool { return had.Address == e.Address && had.Targets[p.Number] == target }) {
				targets[p.Number] = target
			}
		}
		if e.Targets = targets; len(targets) > 0 {
			o.Endpoints = append(o.Endpoints, e)
		}
	}
}
