package config

import (
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// sidecarFields says what is done with each field of networking.istio.io Sidecar.
var sidecarFields = fieldTable([]field{
	{path: "spec.workloadSelector.labels", note: "none: all of the namespace; in the root namespace those of every one without a Sidecar of its own; of several the oldest counts", test: "translate/build TestScopes"},
	{path: "spec.egress.hosts", note: "NAMESPACE/HOST, with . * and ~ as in Istio; the local name means the clusterset host too; what is out of scope has no name either", test: "translate/build TestScopes"},
	{path: "spec.outboundTrafficPolicy.mode", values: []string{"ALLOW_ANY", "REGISTRY_ONLY"}, standard: "that of MeshSettings", note: "what is out of scope is named by no service", test: "translate/build TestScopes"},
	{path: "spec.ingress.*", note: "ignored, with the warning " + mesh.CodeListenerIgnored + ": a sidecar accepts traffic on the target ports of the workload's Services", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.port.*", note: "ignored, with the warning " + mesh.CodeListenerIgnored + ": the hosts apply on all of their ports", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.bind", refused: listenersAreMade, instead: "write hosts alone: a ServiceEntry gives a host an address that clients know"},
	{path: "spec.egress.captureMode", refused: "all that a workload sends is redirected to its sidecar", instead: "leave it out"},
	{path: "spec.inboundConnectionPool", refused: "a server's sidecar passes on what callers send it", instead: "write connectionPool in a DestinationRule of the service's namespace for its callers, or a RateLimit for the workload"},
	{path: "spec.outboundTrafficPolicy.egressProxy", refused: "connections to what no service names say to nobody but their own address where they go", instead: "enter the hosts in a ServiceEntry, and send them to the proxy by a VirtualService"},
})

// listenersAreMade is why no listener can be asked for.
const listenersAreMade = "a sidecar has a listener for each virtual address and port of the services in scope"

// lowerSidecar makes the scope of one Sidecar.
func lowerSidecar(m *maker, spec *istio.Sidecar) *rule.Object {
	out := &rule.Scope{Origin: m.origin(), Since: m.item.Created, Labels: spec.GetWorkloadSelector().GetLabels(), Everything: len(spec.Egress) == 0}
	if spec.OutboundTrafficPolicy != nil {
		at := []any{"spec", "outboundTrafficPolicy"}
		if n, _ := m.locate(at); childOf(n, "mode") == nil {
			m.invalid(at, "it has no mode")("write mode: ALLOW_ANY or mode: REGISTRY_ONLY")
		}
		closed := spec.OutboundTrafficPolicy.Mode == istio.OutboundTrafficPolicy_REGISTRY_ONLY
		out.Closed = &closed
	}
	if len(spec.Ingress) > 0 {
		m.warning(mesh.CodeListenerIgnored, []any{"spec", "ingress"}, "ingress listeners are ignored: the sidecar accepts traffic on the target ports of the workload's Services")(
			"remove ingress, and set the application's port in the Service's targetPort")
	}
	for i, listener := range spec.Egress {
		if listener.GetPort() != nil {
			m.warning(mesh.CodeListenerIgnored, []any{"spec", "egress", i, "port"}, "the port is ignored: the listener's hosts are reachable on all of their ports")(
				"remove port; to restrict ports, use an AuthorizationPolicy at the server")
		}
		if len(listener.GetHosts()) == 0 {
			m.invalid([]any{"spec", "egress", i}, "it names no hosts")("write hosts: [\"*/*\"] if all are meant")
		}
		for k, text := range listener.GetHosts() {
			m.scoped(out, text, "spec", "egress", i, "hosts", k)
		}
	}
	return &rule.Object{Name: m.item.ID(), Scope: out, Source: m.whole}
}

// scoped reads NAMESPACE/HOST.
func (m *maker) scoped(into *rule.Scope, text string, at ...any) {
	namespace, host, ok := strings.Cut(text, "/")
	name, hidden := strings.CutPrefix(namespace, "~")
	p := rule.Pattern{Namespace: name, Host: mesh.Host(host)}
	switch name {
	case "*", "":
		ok = ok && (name == "*" || hidden)
		p.Namespace = ""
	case ".":
		p.Namespace = rule.OwnNamespace
	default:
		ok = ok && mesh.IsLabel(name)
	}
	if rest := strings.TrimPrefix(strings.TrimPrefix(host, "*"), "."); !ok || host != "*" && !isHostName(rest) && (rest == host || !mesh.IsLabel(rest)) || strings.HasPrefix(host, "*") && host != "*" && host[1] != '.' {
		m.invalid(at, "%q is not NAMESPACE/HOST", text)("for example ./*, shop/reviews.shop.%s or */*.example.com", mesh.ClusterLocalDomain)
		return
	}
	list := &into.Shown
	if hidden {
		list = &into.Hidden
	}
	*list = append(slices.Clip(*list), p)
}
