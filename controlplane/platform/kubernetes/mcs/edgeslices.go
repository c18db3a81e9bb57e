package mcs

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// edgeGroup stands for a cluster in the names of the edge proxies' slices. No cluster can have this name.
const edgeGroup = "/edge"

// edgeRoute has the edge ports of an import that lead to a healthy pod in another cluster. All exporters share these ports,
// so the edge proxies are listed once, in slices whose names outlast any exporter.
type edgeRoute struct {
	// cluster is one of the exporters behind the ports, for the label that KEP-1645 requires.
	cluster mesh.ClusterName
	ports   []discoveryv1.EndpointPort
}

// edgePort returns the edge port for a port of an import, or 0.
func edgePort(snapshot *world.Snapshot, i *mesh.Import, p mesh.DeclaredPort) uint32 {
	ports := snapshot.EdgePorts.At(i.Service)
	if ports == nil || i.Resolution.Headless || p.Transport != mesh.TransportTCP {
		return 0
	}
	return (*ports)[p.Number]
}

func edgeRouteOf(snapshot *world.Snapshot, i *mesh.Import, all verdicts) *edgeRoute {
	route, traits := &edgeRoute{}, &i.Resolution.Traits
	for k := range i.Exporters {
		for _, p := range traits.Ports {
			if at, v := edgePort(snapshot, i, p), all[p.Number]; at != 0 && v != nil && i.Exporters[k].Remote != nil && v[k].Usable() {
				port := discoveryv1.EndpointPort{Name: new(portName(traits, p)), Protocol: new(corev1.ProtocolTCP), Port: new(int32(at))}
				route.add(i.Exporters[k].Cluster, port)
			}
		}
	}
	return route
}

// add adds the ports whose names and numbers are new.
func (r *edgeRoute) add(cluster mesh.ClusterName, ports ...discoveryv1.EndpointPort) {
	for _, p := range ports {
		known := func(other discoveryv1.EndpointPort) bool {
			return sameName(other, p) || value(other.Port) == value(p.Port)
		}
		if !slices.ContainsFunc(r.ports, known) {
			r.cluster, r.ports = cmp.Or(r.cluster, cluster), append(r.ports, p)
		}
	}
}

// slices lists the edge proxies. They are ready at each port at which no local endpoint is, because Calico's eBPF data plane
// uses only ready endpoints. At the others they are terminating, which keeps their connections open and attracts no new ones.
func (r *edgeRoute) slices(service mesh.ServiceName, snapshot *world.Snapshot, local []slice) (out []slice) {
	edges, ipv6 := snapshot.Edges, snapshot.Mesh.Stack() == ipstack.IPv6
	slices.SortFunc(r.ports, func(a, b discoveryv1.EndpointPort) int { return cmp.Compare(value(a.Port), value(b.Port)) })
	for _, standby := range []bool{false, true} {
		s := slice{name: sliceName(service, edgeGroup, len(out), ipv6), service: service.Derived().Name, cluster: r.cluster, ipv6: ipv6}
		for _, p := range r.ports {
			if standby == slices.ContainsFunc(local, func(l slice) bool { return l.ipv6 == ipv6 && l.hasPort(p) && l.hasReady() }) {
				s.ports = append(s.ports, p)
			}
		}
		for _, edge := range edges[:min(len(edges), maxEndpoints)] {
			s.endpoints = append(s.endpoints, endpoint(edge.Address.String(), !standby, standby))
		}
		if len(s.ports) > 0 {
			out = append(out, s)
		}
	}
	return out
}

// retainRemote returns the slices of an import while the catalogue of one of its exporters is missing. It removes no assigned
// port and no pod of another cluster, but still follows the local endpoints and the edge proxies.
func retainRemote(snapshot *world.Snapshot, owner *mcsv1.ServiceImport, live []*discoveryv1.EndpointSlice) []slice {
	name := mesh.ServiceName{Namespace: owner.Namespace, Name: owner.Name}
	self, headless := snapshot.Identity.Self, owner.Spec.Type == mcsv1.Headless
	var retained []slice
	route := &edgeRoute{}
	// Assignments are lost with the state, so a port in a slice may lead to another import by now.
	assigned := slices.Collect(maps.Values(value(snapshot.EdgePorts.At(name))))
	unassigned := func(p discoveryv1.EndpointPort) bool { return !slices.Contains(assigned, uint32(value(p.Port))) }
	slices.SortFunc(live, func(a, b *discoveryv1.EndpointSlice) int { return cmp.Compare(a.Name, b.Name) })
	for _, s := range live {
		switch is := contentOf(s); {
		case is.cluster == self || s.Labels[discoveryv1.LabelManagedBy] != mesh.SliceManager:
		case headless || len(is.ports) == 0:
			retained = append(retained, is)
		default:
			route.add(is.cluster, slices.DeleteFunc(slices.Clone(is.ports), unassigned)...)
		}
	}
	i := snapshot.Imports.At(name)
	if i != nil && !headless {
		known := edgeRouteOf(snapshot, i, verdictsOf(snapshot, i))
		route.add(known.cluster, known.ports...)
	}
	local := slices.DeleteFunc(slicesOf(snapshot, i), func(s slice) bool { return s.cluster != self })
	return slices.Concat(local, retained, route.slices(name, snapshot, local))
}

func contentOf(s *discoveryv1.EndpointSlice) slice {
	return slice{
		name: s.Name, service: s.Labels[discoveryv1.LabelServiceName], cluster: mesh.ClusterName(s.Labels[mcsv1.LabelSourceCluster]),
		ipv6: s.AddressType == discoveryv1.AddressTypeIPv6, ports: s.Ports, endpoints: s.Endpoints,
	}
}

func (want slice) hasPort(p discoveryv1.EndpointPort) bool {
	return slices.ContainsFunc(want.ports, func(own discoveryv1.EndpointPort) bool { return sameName(own, p) })
}

func (want slice) hasReady() bool {
	return slices.ContainsFunc(want.endpoints, func(e discoveryv1.Endpoint) bool { return value(e.Conditions.Ready) })
}

func sameName(a, b discoveryv1.EndpointPort) bool { return value(a.Name) == value(b.Name) }

func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
