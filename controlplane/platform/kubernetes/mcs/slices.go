package mcs

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// maxEndpoints is Kubernetes' limit for one EndpointSlice.
const maxEndpoints = 1000

// slice is the content of one EndpointSlice.
type slice struct {
	name      string
	service   string // see serviceLabel
	cluster   mesh.ClusterName
	ipv6      bool
	ports     []discoveryv1.EndpointPort
	endpoints []discoveryv1.Endpoint
}

func (want slice) edit(s *discoveryv1.EndpointSlice, owner *mcsv1.ServiceImport) {
	adopt(s, owner.Name, owner, map[string]string{
		discoveryv1.LabelServiceName: want.service,
		discoveryv1.LabelManagedBy:   mesh.SliceManager, mcsv1.LabelSourceCluster: string(want.cluster),
	})
	s.AddressType, s.Ports, s.Endpoints = discoveryv1.AddressTypeIPv4, want.ports, want.endpoints
	if want.ipv6 {
		s.AddressType = discoveryv1.AddressTypeIPv6
	}
}

// slicer groups one exporter's endpoints by their ports and IP family.
type slicer struct {
	of      *mesh.Import
	cluster mesh.ClusterName
	slices  []slice
	last    map[string]int // the index of the newest slice with some ports
}

// add appends an endpoint. target returns where it serves a port of the import, or 0.
func (s *slicer) add(e discoveryv1.Endpoint, target func(mesh.DeclaredPort) uint32) {
	ipv6 := strings.Contains(e.Addresses[0], ":")
	t, key := &s.of.Resolution.Traits, fmt.Sprint(ipv6)
	var ports []discoveryv1.EndpointPort
	for _, p := range t.Ports {
		if at := target(p); at != 0 {
			key += fmt.Sprint(p.Number, p.Transport, at, " ")
			ports = append(ports, discoveryv1.EndpointPort{Name: new(portName(t, p)), Protocol: new(corev1.Protocol(p.Transport)), Port: new(int32(at))})
		}
	}
	if len(ports) == 0 {
		return
	}
	at, ok := s.last[key]
	if !ok || len(s.slices[at].endpoints) == maxEndpoints {
		at = s.open(ports, ipv6)
		s.last[key] = at
	}
	s.slices[at].endpoints = append(s.slices[at].endpoints, e)
}

// open begins a slice. Its name does not depend on its ports, so a change of ports takes one write.
func (s *slicer) open(ports []discoveryv1.EndpointPort, ipv6 bool) int {
	name := sliceName(s.of.Service, string(s.cluster), len(s.slices), ipv6)
	s.slices = append(s.slices, slice{name: name, service: s.serviceLabel(), cluster: s.cluster, ipv6: ipv6, ports: ports})
	return len(s.slices) - 1
}

// sliceName differs between IP families, because a slice's addressType is immutable.
func sliceName(service mesh.ServiceName, group string, index int, ipv6 bool) string {
	if ipv6 {
		group += "/ipv6"
	}
	sum := sha256.Sum256([]byte(group))
	return fmt.Sprintf("%s-%x-%d", service.Derived().Name, sum[:5], index)
}

// serviceLabel returns the value of kubernetes.io/service-name. CoreDNS gives each endpoint with a hostname the PTR record
// HOSTNAME.LABEL.NAMESPACE.svc, whether that Service exists or not. For this cluster's pods, the Service's name in upper case
// is the DNS name that they already have. Its exact name would add this slice, which can be stale, to the Service's endpoints.
func (s *slicer) serviceLabel() string {
	upper := strings.ToUpper(s.of.Service.Name)
	if s.of.Resolution.Headless && s.of.Exporter(s.cluster).Local != nil && upper != s.of.Service.Name {
		return upper
	}
	return s.of.Service.Derived().Name
}

// slicesOf returns the EndpointSlices of an import, which may be nil. Each exporter has at least one.
func slicesOf(snapshot *world.Snapshot, i *mesh.Import) (out []slice) {
	if i == nil {
		return nil
	}
	all := verdictsOf(snapshot, i)
	for k := range i.Exporters {
		e := &i.Exporters[k]
		s := &slicer{of: i, cluster: e.Cluster, last: map[string]int{}}
		switch {
		case e.Withdrawn || all.outside(k):
		case e.Local != nil:
			s.addLocal(e.Local, exportedEndpoints(snapshot, e.Local), drainedPorts(snapshot, i, e))
		case i.Resolution.Headless:
			s.addPods(e.Remote)
		}
		out = append(out, s.slices...)
	}
	out = append(out, edgeRouteOf(snapshot, i, all).slices(i.Service, snapshot, out)...)
	for _, e := range i.Exporters {
		if !slices.ContainsFunc(out, func(s slice) bool { return s.cluster == e.Cluster }) {
			s := &slicer{of: i, cluster: e.Cluster}
			s.open(nil, snapshot.Mesh.Stack() == ipstack.IPv6)
			out = append(out, s.slices...)
		}
	}
	return out
}

// exportedEndpoints returns a Service's endpoints without those whose address has another owner. Otherwise a user who
// may write only WorkloadEntries could have the control plane write an EndpointSlice for another namespace's pod.
func exportedEndpoints(snapshot *world.Snapshot, service *mesh.Service) []mesh.Listed {
	all, backends := snapshot.Members(service), snapshot.Backends.At(service.Name)
	if backends == nil || len(backends.Foreign) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(e mesh.Listed) bool {
		_, foreign := backends.Foreign[e.Address]
		return foreign
	})
}

func (s *slicer) addLocal(service *mesh.Service, endpoints []mesh.Listed, drained []mesh.DeclaredPort) {
	distribution := s.of.Resolution.Distribution
	for _, e := range endpoints {
		out := endpoint(e.Address.String(), e.Ready, e.Terminating)
		out.NodeName, out.Zone = optional(e.Node), optional(e.Zone)
		if s.of.Resolution.Headless { // otherwise its only effect is a second PTR record
			out.Hostname = optional(e.Hostname)
		}
		if distribution != "" && e.Zone != "" { // kube-proxy reads hints, not the Service's field
			out.Hints = &discoveryv1.EndpointHints{ForZones: []discoveryv1.ForZone{{Name: e.Zone}}}
			if distribution == corev1.ServiceTrafficDistributionPreferSameNode && e.Node != "" {
				out.Hints.ForNodes = []discoveryv1.ForNode{{Name: e.Node}}
			}
		}
		target := func(p mesh.DeclaredPort) uint32 {
			for _, own := range service.Traits.Ports {
				if own.Number == p.Number && own.Transport == p.Transport {
					return e.Ports[own.Name]
				}
			}
			return 0
		}
		if e.Ready && len(drained) > 0 {
			s.addDrained(out, target, drained)
		} else {
			s.add(out, target)
		}
	}
}

// addDrained appends a ready endpoint, as a standby at the drained ports. Ports that share a target port stay together,
// because Cilium has one state for each address and port.
func (s *slicer) addDrained(e discoveryv1.Endpoint, target func(mesh.DeclaredPort) uint32, drained []mesh.DeclaredPort) {
	those := func(stay bool) func(mesh.DeclaredPort) uint32 {
		return func(p mesh.DeclaredPort) uint32 {
			if stay != slices.ContainsFunc(s.of.Resolution.Ports, func(other mesh.DeclaredPort) bool {
				return other.Transport == p.Transport && target(other) == target(p) && !slices.Contains(drained, other)
			}) {
				return 0
			}
			return target(p)
		}
	}
	s.add(e, those(true))
	e.Conditions = endpoint("", false, true).Conditions
	s.add(e, those(false))
}

// addPods lists the pods' own addresses, as KEP-1645 requires. Those of the other IP family are listed too, for their SRV records.
func (s *slicer) addPods(service *mesh.ExportedService) {
	for _, pod := range service.Pods {
		out := endpoint(pod.Address.String(), pod.Ready, false)
		out.Hostname = new(pod.Hostname)
		s.add(out, func(p mesh.DeclaredPort) uint32 {
			at := slices.IndexFunc(service.Ports, func(own mesh.Port) bool { return own.Number == p.Number })
			if at < 0 || p.Transport != mesh.TransportTCP {
				return 0
			}
			return pod.Ports[at]
		})
	}
}

func endpoint(address string, ready, terminating bool) discoveryv1.Endpoint {
	return discoveryv1.Endpoint{
		Addresses:  []string{address},
		Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: new(ready || terminating), Terminating: &terminating},
	}
}

// remotePorts returns the ports of an import that clients without a sidecar can reach in another cluster.
func remotePorts(i *mesh.Import) (out []uint32) {
	for _, p := range i.Resolution.Ports {
		serves := func(e mesh.Exporter) bool {
			return e.Remote != nil && e.Remote.AcceptsEdge() && slices.Contains(e.Ports, p.Number)
		}
		if p.Transport == mesh.TransportTCP && !i.Resolution.Headless && slices.ContainsFunc(i.Exporters, serves) {
			out = append(out, p.Number)
		}
	}
	return out
}
