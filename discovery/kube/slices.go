package kube

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// serviceOf is the service that a slice is of; without a name it is of none.
func serviceOf(s *discoveryv1.EndpointSlice, stack ipstack.Stack) mesh.ServiceName {
	carried := s.AddressType == discoveryv1.AddressTypeIPv4 || s.AddressType == discoveryv1.AddressTypeIPv6 && stack.HasIPv6()
	if !carried || s.Labels[mesh.LabelImport] != "" && s.Labels[discoveryv1.LabelManagedBy] == mesh.SliceManager {
		return mesh.ServiceName{}
	}
	return mesh.ServiceName{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
}

// endpointsOf are the endpoints of one slice.
func endpointsOf(s *discoveryv1.EndpointSlice) []mesh.Listed {
	ports := map[string]uint32{}
	for _, p := range s.Ports {
		if p.Port != nil { // names are unique across protocols
			ports[valueOf(p.Name)] = uint32(*p.Port)
		}
	}
	out := make([]mesh.Listed, 0, len(s.Endpoints))
	for _, e := range s.Endpoints {
		if len(e.Addresses) == 0 {
			continue
		}
		address, err := netip.ParseAddr(e.Addresses[0]) // any more are the same endpoint's
		if err != nil {
			continue
		}
		one := mesh.Listed{Address: address, Ports: ports, Zone: valueOf(e.Zone), Ready: e.Conditions.Ready == nil || *e.Conditions.Ready}
		one.Hostname, one.Node = valueOf(e.Hostname), valueOf(e.NodeName)
		if c := e.Conditions; !one.Ready && c.Terminating != nil && *c.Terminating {
			one.Terminating = c.Serving == nil || *c.Serving
		}
		one.Unready = one.Ready && e.Conditions.Serving != nil && !*e.Conditions.Serving
		if to := e.TargetRef; to != nil && to.Kind == "Pod" {
			one.Workload = mesh.WorkloadName{Namespace: cmp.Or(to.Namespace, s.Namespace), Name: to.Name}
		}
		out = append(out, one)
	}
	return out
}

func valueOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// merged are the endpoints of all slices of a service, by address: one that several have, as while it moves from one to another, or where
// their ports differ, is there once. A dual-stack Service lists each pod twice, so only its endpoints of the primary family count.
func merged(all map[string][]mesh.Listed, stack ipstack.Stack) []mesh.Listed {
	var out []mesh.Listed
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[name]...)
	}
	if slices.ContainsFunc(out, func(e mesh.Listed) bool { return stack.IsPrimary(e.Address) }) {
		out = slices.DeleteFunc(out, func(e mesh.Listed) bool { return !stack.IsPrimary(e.Address) })
	}
	slices.SortStableFunc(out, func(a, b mesh.Listed) int { return a.Address.Compare(b.Address) })
	kept := out[:0]
	for _, e := range out {
		if n := len(kept); n > 0 && kept[n-1].Address == e.Address {
			last := &kept[n-1]
			serving := last.Ready && !last.Unready || e.Ready && !e.Unready
			last.Unready = (last.Unready || e.Unready) && !serving
			last.Ready, last.Terminating = last.Ready || e.Ready, last.Terminating || e.Terminating
			if !maps.Equal(last.Ports, e.Ports) {
				both := maps.Clone(last.Ports)
				maps.Copy(both, e.Ports)
				last.Ports = both
			}
			continue
		}
		kept = append(kept, e)
	}
	return kept
}
