package world

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// setEndpoints files who is behind a service whose endpoints are told.
func (f *folding) setEndpoints(u mesh.SetEndpoints) {
	if old, ok := f.listed.Get(u.Service); ok && reflect.DeepEqual(*old, u.Endpoints) || !ok && len(u.Endpoints) == 0 {
		return
	}
	if len(u.Endpoints) == 0 {
		f.listed.Drop(u.Service)
	} else {
		f.listed.Put(u.Service, &u.Endpoints)
	}
	f.touched[u.Service] = true
}

// told are the instances of a service whose endpoints are told, in no order; before are those that it had. One that is as its
// workload is that workload: few differ, as while they end.
func (s *state) told(service *mesh.Service, before *mesh.Backends) (out []*mesh.Workload, unselected []mesh.WorkloadName) {
	all, machines := s.Endpoints.At(service.Name), s.pickedFrom(s.machineLabels, service)
	if all == nil {
		return machines, nil
	}
	had := map[mesh.WorkloadName]*mesh.Workload{}
	if before != nil {
		for _, w := range before.Instances {
			had[w.Name] = w
		}
	}
	out = append(make([]*mesh.Workload, 0, len(machines)+len(*all)), machines...)
	machineAt := map[netip.Addr]bool{}
	for _, w := range machines {
		machineAt[w.Address] = true
	}
	var ports map[string]uint32 // of the one before: a hundred thousand endpoints have a few hundred of them
	lastResort := lastResorts(service, *all, machines)
	for i := range *all {
		e := &(*all)[i]
		if e.Workload.Name == "" && machineAt[e.Address] {
			continue // listed by hand, for clients without a sidecar
		}
		if e.Terminating && lastResort(e) {
			serving := *e
			serving.Ready, e = true, &serving
		}
		known := s.Workloads.At(e.Workload)
		if known != nil && known.Machine {
			known = nil // the endpoint is a pod of that name
		}
		pod := e.Workload
		if pod.Name == "" {
			unselected = append(unselected, addressKey(e.Address))
			known = s.sidecarAt(e.Address, service.Name.Namespace)
		}
		if known != nil {
			pod = known.Name
		}
		expected := selects(service, known)
		if !expected && pod.Name != "" {
			unselected = append(unselected, pod)
			expected = s.acceptsMTLS(service, e, known)
		}
		// The control plane and the east-west gateways are pods but no workloads.
		own := e.Ready && e.Workload.Namespace == mesh.SystemNamespace
		if known == nil && e.Workload.Name != "" && len(service.Selector) > 0 && !own {
			continue // the pod has just gone, or comes in a moment: that it has no sidecar would be news for everybody, twice
		}
		w := endpoint(service, e, known, expected, ports)
		ports = w.Ports
		if old := had[w.Name]; old != nil && old != w && reflect.DeepEqual(old, w) {
			w = old
		}
		out = append(out, w)
	}
	return out, unselected
}

// lastResorts returns a function that reports whether a terminating endpoint gets traffic. As in kube-proxy, it does if
// its clients have no ready one. An exported service fails over to other clusters instead.
func lastResorts(service *mesh.Service, all []mesh.Listed, machines []*mesh.Workload) func(*mesh.Listed) bool {
	scope := func(e *mesh.Listed) string {
		if service.Traits != nil && service.Traits.NodeLocal {
			return e.Node
		}
		return ""
	}
	ready := map[string]bool{"": slices.ContainsFunc(machines, func(w *mesh.Workload) bool { return w.Answers(service) })}
	for i := range all {
		if all[i].Ready {
			ready[scope(&all[i])] = true
		}
	}
	return func(e *mesh.Listed) bool { return service.Export == nil && !ready[scope(e)] }
}

// acceptsMTLS reports whether a pod, which may be nil, accepts mTLS for a service that lists it without selecting it.
// A Service of another namespace opens no port in the pod's sidecar.
func (s *state) acceptsMTLS(service *mesh.Service, e *mesh.Listed, pod *mesh.Workload) bool {
	if !hasSidecar(pod) || !isAt(pod, e.Address) {
		return false
	}
	if pod.Name.Namespace == service.Name.Namespace {
		return true
	}
	return !service.Headless && s.servedByOthers(service, endpoint(service, e, pod, true, nil))
}

// nameOf returns a valid object name for an endpoint that has only an address. That of IPv6 is the label that CoreDNS uses.
func nameOf(address netip.Addr) string {
	name := strings.ReplaceAll(address.String(), ":", "-")
	if strings.HasSuffix(name, "-") {
		name += "0"
	}
	return name
}

// endpoint is one that is told, with what is known of its workload; nil: nothing. Ports are shared if they are like its own.
func endpoint(service *mesh.Service, e *mesh.Listed, known *mesh.Workload, expected bool, ports map[string]uint32) *mesh.Workload {
	if expected && known.Address == e.Address && known.Ready == e.Ready && !e.Unready && len(known.Down) == 0 && serves(known, service, e) {
		return known
	}
	w := mesh.Workload{Name: mesh.WorkloadName{Namespace: service.Name.Namespace, Name: nameOf(e.Address)}, Zone: e.Zone, Bare: true}
	w.Node = e.Node
	if known != nil {
		w = *known
		if !w.Bare && !expected { // its sidecar knows nothing of the service, and is not Istio's either
			w.Bare, w.Labels = true, maps.Clone(w.Labels)
			delete(w.Labels, istiotrust.Label)
		}
	}
	if w.SecondAddress == e.Address { // the service has only that family
		w.SecondAddress = w.Address
	} else if w.Address != e.Address {
		w.SecondAddress = netip.Addr{}
	}
	w.Address, w.Ready, w.Unready, w.Down = e.Address, e.Ready, e.Unready, nil
	// A pod changes just before its EndpointSlice. Until then its instance must equal the last one, or every client would wake twice.
	w.Failed = w.Failed && (!e.Ready || e.Unready)
	if known != nil && serves(known, service, e) {
		return &w
	}
	if w.Ports = maps.Clone(w.Ports); w.Ports == nil {
		w.Ports = map[string]uint32{}
	}
	for _, p := range service.Ports {
		w.Ports[cmp.Or(p.TargetName, p.Name, mesh.Nameless)] = e.Ports[p.Name]
	}
	if maps.Equal(w.Ports, ports) {
		w.Ports = ports
	}
	return &w
}

// serves tells whether a workload serves a service where an endpoint says so.
func serves(w *mesh.Workload, service *mesh.Service, e *mesh.Listed) bool {
	for _, p := range service.Ports {
		if w.TargetPort(p) != e.Ports[p.Name] {
			return false
		}
	}
	return true
}
