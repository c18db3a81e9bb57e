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
	{path: "spec.workloadSelector.labels", note: "Without a selector, the Sidecar applies to every workload in its namespace. In the root namespace it is the default for namespaces without a Sidecar. If several select a workload, the oldest applies.", test: "translate/build TestScopes"},
	{path: "spec.egress.hosts", note: "`NAMESPACE/HOST`, with `.`, `*` and `~` as in Istio. A `cluster.local` name also covers the `clusterset.local` name. The sidecar's DNS does not answer for hosts that this list excludes.", test: "translate/build TestScopes"},
	{path: "spec.outboundTrafficPolicy.mode", values: []string{"ALLOW_ANY", "REGISTRY_ONLY"}, standard: "the mode in MeshSettings", note: "A host that `egress.hosts` excludes is treated as an unknown destination.", test: "translate/build TestScopes"},
	{path: "spec.ingress.*", note: "Ignored, with warning " + mesh.CodeListenerIgnored + ": a sidecar accepts traffic on the target ports of the workload's Services.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.port.*", note: "Ignored, with warning " + mesh.CodeListenerIgnored + ": the hosts apply on all of their ports.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.bind", refused: listenersAreMade, instead: "set only hosts; to give a host a fixed address, use a ServiceEntry"},
	{path: "spec.egress.captureMode", refused: "all outbound traffic of a workload is redirected to its sidecar", instead: "remove it"},
	{path: "spec.inboundConnectionPool", refused: "the server's sidecar applies no connection pool to inbound traffic", instead: "set connectionPool in a DestinationRule in the service's namespace, or create a RateLimit for the workload"},
	{path: "spec.outboundTrafficPolicy.egressProxy", refused: "connections to unknown destinations can only go to their original address", instead: "define the hosts in a ServiceEntry, and use a VirtualService to route them to your egress proxy"},
})

// listenersAreMade is why no listener can be asked for.
const listenersAreMade = "a sidecar's listeners are derived from the virtual IPs and ports of the services in scope"

// lowerSidecar makes the scope of one Sidecar.
func lowerSidecar(m *maker, spec *istio.Sidecar) *rule.Object {
	out := &rule.Scope{Origin: m.origin(), Since: m.item.Created, Labels: spec.GetWorkloadSelector().GetLabels(), Everything: len(spec.Egress) == 0}
	if spec.OutboundTrafficPolicy != nil {
		at := []any{"spec", "outboundTrafficPolicy"}
		if n, _ := m.locate(at); childOf(n, "mode") == nil {
			m.invalid(at, "outboundTrafficPolicy has no mode")("set mode: ALLOW_ANY or mode: REGISTRY_ONLY")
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
			m.invalid([]any{"spec", "egress", i}, "the egress listener has no hosts")(`set hosts: ["*/*"] to allow all hosts`)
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
