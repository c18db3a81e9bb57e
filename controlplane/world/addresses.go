package world

import (
	"maps"
	"net/netip"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
)

// joinAddressOwners finds the Services and workloads whose addresses ServiceEntries claim. It scans the cluster only when an
// entry names a new address or the owner of a claimed address changes.
func (f *folding) joinAddressOwners() {
	s := &f.state
	stale := f.staleAddresses()
	if len(stale) == 0 {
		return
	}
	found := map[netip.Addr]mesh.Claim{}
	offer := func(address netip.Addr, kind, namespace, name string) {
		if !stale[address] {
			return
		}
		claim := mesh.Claim{Object: mesh.ObjectName{Kind: kind, Namespace: namespace, Name: name}, Service: true}
		if had, ok := found[address]; !ok || had.Object.Kind == kind && mesh.CompareClaims("", claim, had) < 0 {
			found[address] = claim
		}
	}
	for name, service := range s.Services.All() {
		offer(service.Address, config.KindService, name.Namespace, name.Name)
	}
	for name, w := range s.Workloads.All() {
		if !w.Machine && s.ownsAddress(w) {
			offer(w.Address, mesh.KindWorkload, name.Namespace, name.Name)
		}
	}
	others := maps.Clone(found) // a WorkloadEntry can name any address, so it must not take a pod's
	for name, w := range s.Machines.All() {
		if _, taken := others[w.Address]; !taken && s.ownsAddress(w) {
			offer(w.Address, mesh.KindWorkload, name.Namespace, name.Name)
		}
	}
	owners := s.AddressOwners.Edit()
	for address := range stale {
		had, known := owners.Get(address)
		if owner, ok := found[address]; !ok || s.Entries.At(address.String()) == nil {
			owners.Drop(address)
		} else if !known || *had != owner {
			owners.Put(address, &owner)
		}
	}
	s.AddressOwners = owners.Map()
}

// staleAddresses returns the claimed addresses whose owner may have changed, and those that are no longer claimed.
func (f *folding) staleAddresses() map[netip.Addr]bool {
	s, stale := &f.state, map[netip.Addr]bool{}
	for claim := range pmap.Diff(f.old.Entries, s.Entries) {
		if address, err := netip.ParseAddr(claim); err == nil && (f.old.Entries.At(claim) == nil || s.Entries.At(claim) == nil) {
			stale[address] = true
		}
	}
	if s.Entries.Len() == 0 {
		return stale
	}
	changed := func(was, is netip.Addr) {
		for _, address := range []netip.Addr{was, is} {
			if was != is && address.IsValid() && s.Entries.At(address.String()) != nil {
				stale[address] = true
			}
		}
	}
	for name := range f.redefined {
		changed(f.old.serviceAddress(name), s.serviceAddress(name))
	}
	for name := range f.moved {
		changed(f.old.workloadAddress(name), s.workloadAddress(name))
	}
	return stale
}

func (s *state) serviceAddress(name mesh.ServiceName) netip.Addr {
	if service := s.Services.At(name); service != nil {
		return service.Address
	}
	return netip.Addr{}
}

func (s *state) workloadAddress(name mesh.WorkloadName) netip.Addr {
	if w := s.Workloads.At(name); w != nil && s.ownsAddress(w) {
		return w.Address
	}
	return netip.Addr{}
}

// ownsAddress reports whether callers in the mesh reach a workload by its address: it has a sidecar, or a headless Service
// selects it. Gateways and other pods may share their address with the node.
func (s *state) ownsAddress(w *mesh.Workload) bool {
	if !w.Bare {
		return w.Kind() == mesh.Sidecar
	}
	if serving := s.Serving.At(w.Name); serving != nil {
		for _, service := range serving.Services {
			if service.Headless {
				return true
			}
		}
	}
	return false
}
