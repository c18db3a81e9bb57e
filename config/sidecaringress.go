package config

import (
	"net/netip"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// The sidecar's own listeners are in this range of ports, and some of them expect only local clients.
const firstProxyPort, lastProxyPort = 15000, 15099

// ingressListeners reads spec.ingress of a Sidecar. What cannot be applied is a warning, because rejecting the object would
// also drop its egress restrictions.
func (m *maker) ingressListeners(all []*istio.IstioIngressListener) []rule.Ingress {
	var out []rule.Ingress
	for i, l := range all {
		ignored := func(field, fix, format string, args ...any) {
			m.warning(mesh.CodeListenerIgnored, []any{"spec", "ingress", i, field}, format, args...)("%s", fix)
		}
		number := l.GetPort().GetNumber()
		endpoint, problem := applicationEndpoint(l.GetDefaultEndpoint())
		switch {
		case number == 0 || number > 65535 || number >= firstProxyPort && number <= lastProxyPort:
			ignored("port", "set port.number to a target port of the workload's Service", "the listener is ignored: %d is not a port that an application can use", number)
		case slices.ContainsFunc(out, func(o rule.Ingress) bool { return o.Port.Number == number }):
			ignored("port", "keep one listener for the port", "the listener is ignored: an earlier one has port %d", number)
		case len(out) == maxPorts:
			ignored("port", "remove listeners", "the listener is ignored: the limit is %d", maxPorts)
		case l.GetTls() != nil:
			out = append(out, rule.Ingress{Port: mesh.Port{Number: number}, TLS: true})
			m.warning(guard.CodeUnmetTLS, []any{"spec", "ingress", i, "tls"},
				"a sidecar terminates only the mesh's mTLS; with strictGuards, port %d is closed", number)(
				"terminate TLS in the application or at an ingress gateway, and remove tls")
		case problem != "":
			ignored("defaultEndpoint", "use 127.0.0.1:PORT, [::1]:PORT or 0.0.0.0:PORT", "the listener is ignored: %s", problem)
		case l.GetCaptureMode() == istio.CaptureMode_NONE:
			ignored("captureMode", "remove captureMode", "the listener is ignored: all inbound traffic of a workload is redirected to its sidecar")
		default:
			port := mesh.Port{Number: number, TargetPort: uint32(endpoint.Port())}
			declare(&port, l.GetPort().GetProtocol())
			out = append(out, rule.Ingress{Port: port, Endpoint: endpoint, NoAddress: strings.HasPrefix(l.GetDefaultEndpoint(), ":")})
			if l.GetConnectionPool() != nil {
				ignored("connectionPool", "set connectionPool in a DestinationRule, or create a RateLimit", "connectionPool is ignored: a sidecar does not limit inbound connections")
			}
			if l.GetBind() != "" && l.GetBind() != "0.0.0.0" {
				ignored("bind", "remove bind", "bind is ignored: the listener applies to the workload's address")
			}
		}
	}
	return out
}

// applicationEndpoint reads a defaultEndpoint. An empty one gives the zero value.
func applicationEndpoint(text string) (endpoint netip.AddrPort, problem string) {
	if text == "" {
		return netip.AddrPort{}, ""
	}
	if strings.HasPrefix(text, ":") {
		text = "0.0.0.0" + text
	}
	endpoint, err := netip.ParseAddrPort(text)
	switch address := endpoint.Addr().String(); {
	case err != nil || endpoint.Port() == 0 || !slices.Contains([]string{"127.0.0.1", "::1", "0.0.0.0", "::"}, address):
		return endpoint, "the sidecar can forward only to a TCP port on loopback or on the workload's address"
	case endpoint.Port() >= firstProxyPort && endpoint.Port() <= lastProxyPort:
		return endpoint, "the endpoint's port is reserved for the sidecar"
	}
	return endpoint, ""
}
