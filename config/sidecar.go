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
	{path: "spec.egress.hosts", note: "`NAMESPACE/HOST`, with `.`, `*` and `~` as in Istio. A `cluster.local` name also covers the `clusterset.local` name. The sidecar's DNS does not answer for hosts that this list excludes. The routes of a listed host also reach backends that are not listed, unless `~` excludes them. Every entry other than `*/*` is [preloaded](../operations/load-on-demand.md#preload-hosts).", test: "translate/build TestScopes"},
	{path: "spec.outboundTrafficPolicy.mode", values: []string{"ALLOW_ANY", "REGISTRY_ONLY"}, standard: "the mode in MeshSettings", note: "A host that `egress.hosts` excludes is treated as an unknown destination. An empty `outboundTrafficPolicy: {}` means REGISTRY_ONLY, as in Istio.", test: "translate/build TestScopes"},
	{path: "spec.egress.port.number", note: "Limits the listener's hosts to this port.", test: "translate/build TestEgressListenerLimitsPorts"},
	{path: "spec.egress.port.protocol", note: "No effect: each service's port determines the protocol. For HTTP_PROXY, warning " + mesh.CodeListenerIgnored + " says so.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.port.name", note: "No effect.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.port.targetPort", note: "No effect, as in Istio.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.bind", note: "Only `0.0.0.0`, which has no effect.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.egress.captureMode", note: "Only DEFAULT and IPTABLES, which have no effect.", test: "config TestAcceptedAsInIstio"},
	{path: "spec.ingress.*", note: "`port.number` is a port of the workload, and `defaultEndpoint` is where the sidecar forwards its traffic: `127.0.0.1:PORT`, `[::1]:PORT`, " +
		"or `0.0.0.0:PORT` and `:PORT` for the workload's address. `port.protocol` applies unless a Service declares one. The workload's other Service ports stay open. " +
		"`tls` [closes the port](../security.md#strict-guards). Unix sockets, `connectionPool`, `bind` and `captureMode: NONE` get warning " + mesh.CodeListenerIgnored + ".", test: "translate TestIngressListenerForwardsToLoopback"},
	{path: "spec.inboundConnectionPool", refused: "the server's sidecar applies no connection pool to inbound traffic", instead: "set connectionPool in a DestinationRule in the service's namespace, or create a RateLimit for the workload"},
	{path: "spec.outboundTrafficPolicy.egressProxy", refused: "connections to unknown destinations can only go to their original address", instead: "define the hosts in a ServiceEntry, and use a VirtualService to route them to your egress proxy"},
})

// lowerSidecar makes the scope of one Sidecar.
func lowerSidecar(m *maker, spec *istio.Sidecar) *rule.Object {
	out := &rule.Scope{Origin: m.origin(), Since: m.item.Created, Labels: spec.GetWorkloadSelector().GetLabels(), Everything: len(spec.Egress) == 0}
	if spec.OutboundTrafficPolicy != nil {
		m.emptyOutboundPolicy()
		closed := spec.OutboundTrafficPolicy.Mode == istio.OutboundTrafficPolicy_REGISTRY_ONLY
		out.Closed = &closed
	}
	out.Ingress = m.ingressListeners(spec.Ingress)
	for i, listener := range spec.Egress {
		e := m.egressListener(listener, i)
		out.Egress, out.Shown = append(out.Egress, e), append(out.Shown, e.Shown...)
		if e.Port == 0 {
			out.Hidden = append(out.Hidden, e.Hidden...)
		}
	}
	return &rule.Object{Name: m.item.ID(), Scope: out, Source: m.whole}
}

// emptyOutboundPolicy notes a policy without a mode. REGISTRY_ONLY is the enum's zero value, so Istio's Go types omit it.
func (m *maker) emptyOutboundPolicy() {
	at := []any{"spec", "outboundTrafficPolicy"}
	if n, _ := m.locate(at); childOf(n, "mode") == nil {
		m.info(mesh.CodeSuspicious, at, "outboundTrafficPolicy has no mode, which means REGISTRY_ONLY, as in Istio")(
			"to allow unknown destinations, set mode: ALLOW_ANY")
	}
}

func (m *maker) egressListener(l *istio.IstioEgressListener, i int) rule.Egress {
	at := func(steps ...any) []any { return append([]any{"spec", "egress", i}, steps...) }
	port := l.GetPort().GetNumber()
	if port > 65535 {
		m.invalid(at("port", "number"), "port %d is not in 1..65535", port)
	}
	if strings.EqualFold(l.GetPort().GetProtocol(), "HTTP_PROXY") {
		m.warning(mesh.CodeListenerIgnored, at("port"), "the port is ignored: a sidecar is no HTTP proxy, because all outbound traffic is redirected to it")(
			"remove port, and let the application connect to services directly")
		port = 0
	}
	if l.GetBind() != "" && l.GetBind() != "0.0.0.0" {
		m.refuse(at("bind"), "bind is rejected: a sidecar listens at the virtual IPs of the services in scope")("remove it; to give a host a fixed address, use a ServiceEntry")
	}
	if l.GetCaptureMode() == istio.CaptureMode_NONE {
		m.refuse(at("captureMode"), "captureMode NONE is rejected: all outbound traffic of a workload is redirected to its sidecar")("remove it")
	}
	if len(l.GetHosts()) == 0 {
		m.invalid(at(), "the egress listener has no hosts")(`set hosts: ["*/*"] to allow all hosts`)
	}
	var hosts rule.Scope
	for k, text := range l.GetHosts() {
		m.scoped(&hosts, text, at("hosts", k)...)
	}
	return rule.Egress{Port: port, Shown: hosts.Shown, Hidden: hosts.Hidden}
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
