package config

import (
	"net/netip"
	"slices"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// maxEntryAddresses is above the size of the lists that cloud providers publish for one service.
const maxEntryAddresses = 4096

// enteredAddresses reads the addresses by which clients know a ServiceEntry's first host. Each of singles gets a listener that
// leads to the host's endpoints. ranges are matched by the catch-all listener, which can also keep the original destination.
func (m *maker) enteredAddresses(spec *istio.ServiceEntry) (singles []netip.Addr, ranges []netip.Prefix) {
	if len(spec.Addresses) > maxEntryAddresses {
		m.invalid([]any{"spec", "addresses"}, "%d addresses exceed the limit of %d", len(spec.Addresses), maxEntryAddresses)("combine them into CIDR ranges")
		return nil, nil
	}
	original := spec.Resolution == istio.ServiceEntry_NONE
	for i, text := range spec.Addresses {
		at := []any{"spec", "addresses", i}
		network, err := netip.ParsePrefix(text)
		if address, notAddress := netip.ParseAddr(text); notAddress == nil {
			network, err = netip.PrefixFrom(address, address.BitLen()), nil
		}
		switch {
		case err != nil:
			m.invalid(at, "%q is neither an IP address nor a CIDR range", text)("for example 192.0.2.7 or 192.0.2.0/24")
		case network.Addr().Is6() && !m.item.IPStack.HasIPv6():
			m.warning(mesh.CodeSkipped, at, "%s is ignored, because this cluster's sidecars do not proxy IPv6", text)(
				"list the service's IPv4 addresses; in a dual-stack cluster, set the Helm value dualStack=true")
		case network.Addr().Is4In6():
			m.invalid(at, "%s is an IPv4-mapped address", text)("write it as IPv4")
		case !network.IsSingleIP():
			m.routableRange(spec, text, at)
			ranges = append(ranges, network.Masked())
		case original && ipstack.IsLink(network.Addr()): // a cloud's metadata server, which must never be a configured endpoint
			ranges = append(ranges, network)
		default:
			if address, ok := m.publicAddress(network.Addr().String(), at); ok {
				singles = append(singles, address)
			}
		}
	}
	if original && len(singles) > 1 { // one Envoy cluster would spread a connection to one address over all
		for _, address := range singles {
			ranges = append(ranges, netip.PrefixFrom(address, address.BitLen()))
		}
		singles = nil
	}
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return singles, slices.Compact(ranges)
}

// families names the addresses that a cluster accepts, for messages.
func families(stack ipstack.Stack) string {
	if stack.HasIPv6() {
		return "IP"
	}
	return "IPv4"
}

// routableRange checks a CIDR range against the entry's resolution.
func (m *maker) routableRange(spec *istio.ServiceEntry, text string, at []any) {
	switch private := slices.Equal(spec.ExportTo, []string{"."}); {
	case spec.Resolution == istio.ServiceEntry_NONE:
	case spec.Resolution != istio.ServiceEntry_STATIC:
		m.invalid(at, "CIDR range %s requires resolution NONE or STATIC", text)("set resolution: NONE to allow connections to the range, or list single addresses")
	case !private && !mesh.InNamespace(mesh.SystemNamespace, m.item.Namespace):
		m.info(mesh.CodeOwnCallersOnly, at, "only clients in namespace %s are redirected from range %s to the endpoints, because a range can contain other namespaces' pods", m.item.Namespace, text)(
			"to redirect all clients, move the ServiceEntry to the root namespace; otherwise set exportTo: [\".\"]")
	}
}

const (
	podLoopback = "127.0.0.1"
	// lastOffsetPort includes the largest port offset of a machine's sidecar.
	lastOffsetPort = lastProxyPort + 1300
)

// loopbackPorts rejects an endpoint on loopback that would lead to the proxy itself.
func (m *maker) loopbackPorts(e *istio.WorkloadEntry, ports []mesh.Port, at []any) {
	for _, p := range ports {
		if target, _ := (&mesh.Endpoint{Ports: e.Ports}).Target(p); target >= firstProxyPort && target <= lastOffsetPort {
			m.invalid(at, "port %d of %s is reserved for the proxy", target, podLoopback)(
				"use a port outside %d..%d", firstProxyPort, lastOffsetPort)
		}
	}
}
