package catalog

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxAffinity is Kubernetes' limit for the timeout of session affinity, in seconds.
	maxAffinity = 86400
	// maxDistribution limits trafficDistribution, whose values Kubernetes may extend.
	maxDistribution = 63
)

func encodeTraits(t *mesh.Traits) *cataloguepb.Traits {
	if t == nil {
		return nil
	}
	m := &cataloguepb.Traits{
		Headless: t.Headless, AffinitySeconds: t.AffinitySeconds, NodeLocal: t.NodeLocal, Distribution: t.Distribution,
		CreatedUnix: t.Created, Labels: t.Labels, Annotations: t.Annotations,
	}
	for _, p := range t.Ports {
		m.Ports = append(m.Ports, &cataloguepb.DeclaredPort{Name: p.Name, Number: p.Number, Transport: p.Transport, AppProtocol: p.AppProtocol})
	}
	return m
}

func decodeTraits(m *cataloguepb.Traits) *mesh.Traits {
	if m == nil {
		return nil
	}
	t := &mesh.Traits{
		Headless: m.Headless, AffinitySeconds: m.AffinitySeconds, NodeLocal: m.NodeLocal, Distribution: m.Distribution,
		Created: m.CreatedUnix, Labels: m.Labels, Annotations: m.Annotations,
	}
	for _, p := range m.Ports {
		t.Ports = append(t.Ports, mesh.DeclaredPort{Name: p.GetName(), Number: p.GetNumber(), Transport: p.GetTransport(), AppProtocol: p.GetAppProtocol()})
	}
	return t
}

// dummyAddress (RFC 7600, section 4.8) stands for an IPv6 pod at members of 0.7.0 and earlier. No network routes it. Their sidecars
// still reach the pod, by virtual IP and SNI.
var dummyAddress = netip.MustParseAddr("192.0.0.8")

func encodePods(pods []mesh.PodRecord) (out []*cataloguepb.Pod) {
	for _, p := range pods {
		m := &cataloguepb.Pod{Hostname: p.Hostname, Address: p.Address.AsSlice(), Ports: p.Ports, Ready: p.Ready, Unready: p.Unready, Edge: p.Edge}
		if p.Address.Is6() {
			m.Address, m.Ipv6Address = dummyAddress.AsSlice(), m.Address
		}
		out = append(out, m)
	}
	return out
}

func decodePods(pods []*cataloguepb.Pod) (out []mesh.PodRecord) {
	for _, p := range pods {
		raw := p.GetAddress()
		if len(p.GetIpv6Address()) > 0 {
			raw = p.GetIpv6Address()
		}
		address, _ := netip.AddrFromSlice(raw) // validatePods rejects the zero value
		out = append(out, mesh.PodRecord{
			Hostname: p.GetHostname(), Address: address, Ports: p.GetPorts(), Ready: p.GetReady(), Unready: p.GetUnready(), Edge: p.GetEdge(),
		})
	}
	return out
}

func validateTraits(s *mesh.ExportedService) error {
	t := s.Traits
	switch {
	case t == nil:
		return nil
	case len(t.Ports) > maxPorts:
		return fmt.Errorf("declares %d ports (limit %d)", len(t.Ports), maxPorts)
	case t.AffinitySeconds > maxAffinity:
		return fmt.Errorf("has a session affinity timeout of %d s (limit %d)", t.AffinitySeconds, maxAffinity)
	case !plain(t.Distribution, maxDistribution):
		return fmt.Errorf("trafficDistribution %.70q is too long or not plain text", t.Distribution)
	}
	for _, p := range t.Ports {
		if p.Number == 0 || p.Number > 65535 || p.Name != "" && !mesh.IsLabel(p.Name) || !plain(p.AppProtocol, maxLabelKey) ||
			!slices.Contains([]string{mesh.TransportTCP, "UDP", "SCTP"}, p.Transport) {
			return fmt.Errorf("declared port %d (%.70q) is not a valid Service port", p.Number, p.Name)
		}
	}
	return mesh.CheckExported(t.Labels, t.Annotations)
}

func validatePods(s *mesh.ExportedService) error {
	if len(s.Pods) > mesh.MaxPodRecords {
		return fmt.Errorf("has %d headless records (limit %d)", len(s.Pods), mesh.MaxPodRecords)
	}
	for i, p := range s.Pods {
		switch {
		case s.Traits == nil || !s.Traits.Headless:
			return errors.New("has headless records, but is not headless")
		case !mesh.IsLabel(p.Hostname):
			return fmt.Errorf("hostname %.70q is not a DNS-1123 label", p.Hostname)
		case i > 0 && s.Pods[i-1].Hostname >= p.Hostname:
			return errors.New("headless records are not sorted or occur twice")
		case p.Address.Is4In6() || !mesh.IsRemoteAddress(p.Address, false):
			return fmt.Errorf("host %s has no usable IP address", p.Hostname)
		case len(p.Ports) != len(s.Ports) || slices.ContainsFunc(p.Ports, func(n uint32) bool { return n > 65535 }):
			return fmt.Errorf("the ports of host %s do not match those of the service", p.Hostname)
		}
	}
	return nil
}
