package world

import (
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// EndpointSlices list only pods. A Kubernetes Service gets its machines, which WorkloadEntries describe, by its selector.

// setMachine updates the indexes of machines for a workload that is replaced; old and w may be nil.
func (f *folding) setMachine(name mesh.WorkloadName, old, w *mesh.Workload) {
	if old != nil && old.Machine {
		f.machines.Drop(name)
		f.machineLabels.move(name, pairsOf(old), nil)
	}
	if w != nil && w.Machine {
		f.machines.Put(name, w)
		f.machineLabels.move(name, nil, pairsOf(w))
	}
}

// Members returns the endpoints that the EndpointSlices of a Service list, followed by the machines that it selects. A machine
// replaces an endpoint that has its address and is no pod. The caller must not change the result.
func (s *Snapshot) Members(service *mesh.Service) []mesh.Listed {
	b := s.Backends.At(service.Name)
	if b == nil {
		return s.Listed(service.Name)
	}
	return members(service, s.Listed(service.Name), b.Instances)
}

func members(service *mesh.Service, listed []mesh.Listed, instances []*mesh.Workload) []mesh.Listed {
	var machines []mesh.Listed
	taken := map[netip.Addr]bool{}
	for _, w := range instances {
		if !w.Machine || !mesh.IsRemoteAddress(w.Address, false) { // Kubernetes would reject the EndpointSlice of an import
			continue
		}
		e := mesh.Listed{Workload: w.Name, Address: w.Address, Zone: w.Zone, Ready: w.Answers(service), Ports: map[string]uint32{}}
		if mesh.IsLabel(w.Name.Name) {
			e.Hostname = w.Name.Name
		}
		for _, p := range service.Ports {
			e.Ports[p.Name] = w.TargetPort(p)
		}
		machines, taken[w.Address] = append(machines, e), true
	}
	if len(machines) == 0 {
		return listed
	}
	return append(slices.DeleteFunc(slices.Clone(listed), func(e mesh.Listed) bool { return e.Workload.Name == "" && taken[e.Address] }), machines...)
}
