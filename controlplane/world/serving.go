package world

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/mesh"
)

// servicesOf returns the services that a workload's proxy serves, in no order: those that select it, and those of its
// namespace that list it or have just stopped doing so.
func (s *state) servicesOf(w *mesh.Workload) []*mesh.Service {
	out := s.selecting(w)
	for name := range s.unselected.listing(w.Name).Keys() {
		service := s.Services.At(name)
		if !hasSidecar(w) || name.Namespace != w.Name.Namespace || selects(service, w) {
			continue
		}
		instance := instanceOf(s.Backends.At(name).Instances, w)
		if t := s.transitions.At(name); instance == nil && t != nil {
			instance = t.former[w.Name].instance
		}
		if instance != nil && !instance.Bare {
			out = append(out, atPortsOf(instance, service))
		}
	}
	return out
}

// atPortsOf returns a service with the target ports of one instance. An EndpointSlice's ports override targetPort.
func atPortsOf(instance *mesh.Workload, service *mesh.Service) *mesh.Service {
	served := *service
	served.Ports = nil
	for _, p := range service.Ports {
		p.TargetPort, p.TargetName = instance.TargetPort(p), ""
		if p.TargetPort != 0 {
			served.Ports = append(served.Ports, p)
		}
	}
	if slices.Equal(served.Ports, service.Ports) {
		return service
	}
	return &served
}

func sameService(a, b *mesh.Service) bool { return a == b || reflect.DeepEqual(a, b) }

func hasSidecar(w *mesh.Workload) bool { return w != nil && !w.Bare && w.Kind() == mesh.Sidecar }

// servedByOthers reports whether an instance's sidecar accepts mTLS on all ports of a service, because other services
// select it on the same ports.
func (s *state) servedByOthers(service *mesh.Service, instance *mesh.Workload) bool {
	w := s.Workloads.At(instance.Name)
	others := s.selecting(w)
	for _, p := range service.Ports {
		target := instance.TargetPort(p)
		serves := func(other *mesh.Service) bool {
			return other.Name != service.Name && slices.ContainsFunc(other.Ports, func(q mesh.Port) bool {
				return other.TargetPortAt(w, q) == target && (q.CarriesHTTP() || !p.Protocol.IsHTTP())
			})
		}
		if target != 0 && !slices.ContainsFunc(others, serves) {
			return false
		}
	}
	return true
}

// setUnselected replaces the pods that a service has without selecting them, and marks those before and after.
func (f *folding) setUnselected(service mesh.ServiceName, pods []mesh.WorkloadName) {
	affected := pods
	if before := f.state.unselected.pods.At(service); before != nil {
		affected = slices.Concat(pods, *before)
	}
	for _, name := range affected {
		if hasSidecar(f.state.Workloads.At(name)) {
			f.moved[name] = true
		}
	}
	f.state.unselected.set(service, pods)
}

// addressKey represents an endpoint without a targetRef in the index of unselected pods.
func addressKey(address netip.Addr) mesh.WorkloadName {
	return mesh.WorkloadName{Name: address.String()}
}

// touchListing marks the services that list a changed workload or its address.
func (f *folding) touchListing() {
	s := &f.state
	touch := func(key mesh.WorkloadName) {
		for service := range s.unselected.listing(key).Keys() {
			f.touched[service] = true
		}
	}
	for name := range f.moved {
		touch(name)
		for _, w := range []*mesh.Workload{f.old.Workloads.At(name), s.Workloads.At(name)} {
			if hasSidecar(w) && w.Address.IsValid() {
				touch(addressKey(w.Address))
				touch(addressKey(cmp.Or(w.SecondAddress, w.Address)))
			}
		}
	}
}

// sidecarAt returns the workload with a sidecar at an address, or nil. A WorkloadEntry can name any address, so it
// applies only in its own namespace, and after pods. Of two pods, the unready one has usually given up the address.
func (s *state) sidecarAt(address netip.Addr, namespace string) *mesh.Workload {
	var found *mesh.Workload
	for row := range s.Owners.Rows(address) {
		name := mesh.WorkloadName{Namespace: row.Object.Namespace, Name: row.Object.Name}
		w := s.Workloads.At(name)
		if row.Kind != owners.Pod && row.Kind != owners.Machine || !hasSidecar(w) {
			continue
		}
		if !w.Machine && w.Ready {
			return w
		}
		if !w.Machine || found == nil && name.Namespace == namespace {
			found = w
		}
	}
	return found
}
