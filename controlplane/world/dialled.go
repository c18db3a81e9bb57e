package world

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// joinDialled finds where workloads are called by their own addresses, if a headless service was touched. It costs what the headless
// services of the cluster have of workloads.
func (f *folding) joinDialled() {
	s, changed := &f.state, false
	edit := s.headless.Edit()
	for name := range f.touched {
		_, was := edit.Get(name)
		service := s.Services.At(name)
		is := service != nil && service.Headless
		if changed = changed || was || is; is {
			edit.Put(name, &struct{}{})
		} else if was {
			edit.Drop(name)
		}
	}
	if !changed {
		return
	}
	s.headless = edit.Map()
	next := &mesh.Dialled{}
	var pods map[netip.Addr]bool
	taken := map[netip.AddrPort]bool{} // several services may have a workload: the first leads to it
	names := slices.SortedFunc(s.headless.Keys(), compareServices)
	if s.Machines.Len() > 0 { // a WorkloadEntry can name any address, so it must not take a pod's
		pods = s.podAddresses(names)
	}
	for _, name := range names {
		next.Ports = append(next.Ports, dialled(s.Services.At(name), s.Backends.At(name), taken, pods)...)
	}
	if len(next.Ports) == 0 {
		next = nil
	}
	if !reflect.DeepEqual(next, s.Dialled) {
		s.Dialled = next
	}
}

// podAddresses returns the addresses of the pods of some services.
func (s *state) podAddresses(services []mesh.ServiceName) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, name := range services {
		for _, w := range s.Backends.At(name).Instances {
			if !w.Machine && w.UID != "" {
				out[w.Address] = true
			}
		}
	}
	return out
}

// dialled are the ports of one service, without those that are taken, and without machines at the addresses of pods.
func dialled(service *mesh.Service, b *mesh.Backends, taken map[netip.AddrPort]bool, pods map[netip.Addr]bool) []mesh.DialledPort {
	type key struct {
		port, target      uint32
		account, workload string
	}
	by := map[key][]netip.Addr{}
	for _, w := range b.Instances {
		if w.Bare || !w.Address.IsValid() || w.Machine && pods[w.Address] {
			continue
		}
		name := traffic.Of("", w).Name()
		for _, p := range service.Ports {
			at := netip.AddrPortFrom(w.Address, uint16(w.TargetPort(p)))
			if at.Port() == 0 || taken[at] {
				continue
			}
			taken[at] = true
			k := key{p.Number, uint32(at.Port()), w.Name.Namespace + "/" + w.ServiceAccount, name}
			by[k] = append(by[k], w.Address)
		}
	}
	var out []mesh.DialledPort
	for k, addresses := range maps.All(by) {
		slices.SortFunc(addresses, netip.Addr.Compare)
		out = append(out, mesh.DialledPort{Service: service.Name, Port: k.port, Target: k.target, Account: k.account, Workload: k.workload, Addresses: addresses})
	}
	slices.SortFunc(out, func(a, b mesh.DialledPort) int {
		return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Workload, b.Workload))
	})
	return out
}
