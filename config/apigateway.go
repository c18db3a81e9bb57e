package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

const maxListeners = 64 // also of one listener's certificates

const listenerTest = "controlplane/world/attach TestListeners"

var apiGatewayFields = fieldTable(slices.Concat([]field{
	{path: "spec.gatewayClassName", note: "`isthmus`, or a GatewayClass whose `controllerName` is `" + mesh.GatewayController + "`. Gateways of other classes are ignored; `istio` can be [adopted](../tasks/gateway-api.md#adopt-istios-gateways).", test: "controlplane/world/attach TestOtherControllerIsLeftAlone"},
	{path: "spec.addresses.type", standard: "IPAddress", note: "Any other type rejects the Gateway.", test: listenerTest},
	{path: "spec.addresses.value", standard: "any", note: "At most one, which becomes the Service's `loadBalancerIP`.", test: listenerTest},
	{path: "spec.infrastructure.labels", note: "Copied to the Deployment, its pods, the Service and the ServiceAccount.", test: "controlplane/platform/kubernetes/gatewayapi TestProvisioning"},
	{path: "spec.infrastructure.annotations", note: "Like `labels`. Use them for load balancer settings and for injection annotations such as `sidecar.istio.io/proxyCPU`.", test: "controlplane/platform/kubernetes/gatewayapi TestProvisioning"},
	{path: "spec.infrastructure.parametersRef.*", note: "Not supported. It rejects the Gateway with reason `InvalidParameters`.", test: listenerTest},
}, allowedListenersFields, listenerFields))

// listenerFields are those of a Gateway's and of a ListenerSet's listeners.
var listenerFields = slices.Concat([]field{
	{path: "spec.listeners.name", note: "Renaming an HTTPS or TLS listener closes its connections.", test: listenerTest},
	{path: "spec.listeners.hostname", standard: "any", note: "A request belongs to the listener with the most specific hostname. Listeners of one object with the same port and hostname are all rejected.", test: listenerTest},
	{path: "spec.listeners.port", note: "A port serves HTTP, or HTTPS and TLS, or one TCP listener.", test: listenerTest},
	{path: "spec.listeners.protocol", note: "HTTP, HTTPS, TLS or TCP. A listener with another protocol is rejected, and the others are served.", test: listenerTest},
	{path: "spec.listeners.tls.mode", values: []string{"Terminate", "Passthrough"}, standard: "Terminate", test: listenerTest},
	{path: "spec.listeners.tls.options", test: "config TestListenerOptions",
		note: "Options of other implementations are ignored with a note. Istio's, which can require client certificates, are not supported."},
}, beneath([]string{"spec.listeners.tls.certificateRefs"}, []field{
	{path: "group", test: listenerTest},
	{path: "kind", standard: "Secret", note: "Only Secret. On plain machines, create it with `isthmus secret create tls`.", test: listenerTest},
	{path: "name", test: listenerTest},
	{path: "namespace", standard: "the object's", note: "Another namespace must have a ReferenceGrant.", test: "controlplane/world/attach TestGrants"},
}), beneath([]string{"spec.listeners.allowedRoutes"}, []field{
	{path: "kinds.group", test: listenerTest},
	{path: "kinds.kind", standard: "all that fit the protocol", note: "HTTPRoute and GRPCRoute for HTTP and HTTPS, TLSRoute for TLS, and TCPRoute for TCP and for TLS that is terminated.", test: listenerTest},
	{path: "namespaces.from", values: []string{"Same", "All", "Selector"}, standard: "Same", test: "controlplane/world/attach TestAttachment"},
	{path: "namespaces.selector.matchLabels", note: "On plain machines, a namespace has only the label `kubernetes.io/metadata.name`.", test: "controlplane/world/attach TestAttachment"},
	{path: "namespaces.selector.matchExpressions.key", test: "controlplane/world/attach TestAttachment"},
	{path: "namespaces.selector.matchExpressions.operator", values: []string{"In", "NotIn", "Exists", "DoesNotExist"}, test: "controlplane/world/attach TestAttachment"},
	{path: "namespaces.selector.matchExpressions.values", test: "controlplane/world/attach TestAttachment"},
}))

// lowerAPIGateway compiles a Gateway of the Gateway API. A listener that cannot be served is no error: the API requires that the
// others continue.
func lowerAPIGateway(m *maker, in *gatewayv1.Gateway) *rule.Object {
	g, spec := &rule.Gateway{Origin: m.origin(), Since: m.item.Created, Class: string(in.Spec.GatewayClassName)}, step{"spec"}
	if g.Class == "" || len(in.Spec.Listeners) == 0 {
		m.invalid(spec, "a Gateway needs a gatewayClassName and at least one listener")("set gatewayClassName: %s, and add listeners", mesh.DefaultGatewayClass)
	}
	if revision, ok := m.meta.Labels[istiotrust.RevisionLabel]; ok {
		g.IstioRevision = &revision
	}
	g.Listeners = m.apiListeners(in.Spec.Listeners)
	m.allowedListeners(g, in.Spec.AllowedListeners)
	rejectConflicts(g.Listeners)
	primary := "IPv4" // the family of the Gateway's Service
	if m.item.IPStack == ipstack.IPv6 {
		primary = "IPv6"
	}
	for i, a := range in.Spec.Addresses {
		if ip, _ := netip.ParseAddr(a.Value); i > 0 || valueOr(a.Type, gatewayv1.IPAddressType) != gatewayv1.IPAddressType || a.Value != "" && !m.item.IPStack.IsPrimary(ip) {
			g.Rejected = m.trouble(spec.at("addresses", i), string(gatewayv1.GatewayReasonUnsupportedAddress),
				"only one "+primary+" address of type IPAddress is supported")
		}
	}
	if infrastructure := in.Spec.Infrastructure; infrastructure != nil && infrastructure.ParametersRef != nil {
		g.Rejected = m.trouble(spec.at("infrastructure", "parametersRef"), string(gatewayv1.GatewayReasonInvalidParameters), "parametersRef is not supported; use infrastructure.annotations")
	}
	if len(m.item.Name) > 63 {
		g.Rejected = m.trouble(step{"metadata", "name"}, string(gatewayv1.GatewayReasonInvalid), "the name becomes a label value, so it must have at most 63 characters")
	}
	return &rule.Object{Gateway: g}
}

// apiListeners compiles the listeners of a Gateway or a ListenerSet.
func (m *maker) apiListeners(in []gatewayv1.Listener) (out []rule.Listener) {
	at := step{"spec", "listeners"}
	if !m.within(len(in), maxListeners, at) {
		return nil
	}
	for i := range in {
		l := m.apiListener(&in[i], at.at(i))
		if slices.ContainsFunc(out, func(o rule.Listener) bool { return o.PortName == l.PortName }) {
			m.invalid(at.at(i, "name"), "two listeners have the name %q", l.PortName)("rename one of them")
		}
		out = append(out, l)
	}
	return out
}

func (m *maker) apiListener(in *gatewayv1.Listener, at step) rule.Listener {
	host := string(valueOr(in.Hostname, "*"))
	m.outside(host, at.at("hostname")...)
	out := rule.Listener{Server: rule.Server{
		Origin: m.origin(at...), PortName: string(in.Name), Port: m.portNumber(in.Port, at.at("port")), Hosts: []rule.Pattern{{Host: mesh.Host(host)}}, Attached: true,
	}}
	if !mesh.IsObjectName(out.PortName) {
		m.invalid(at.at("name"), "listener name %q is not a DNS-1123 name", out.PortName)
	}
	tls := valueOr(in.TLS, gatewayv1.ListenerTLSConfig{})
	passes := valueOr(tls.Mode, gatewayv1.TLSModeTerminate) == gatewayv1.TLSModePassthrough
	out.Kinds = routeKindsFor(in.Protocol)
	switch in.Protocol {
	case gatewayv1.HTTPProtocolType, gatewayv1.HTTPSProtocolType:
		if passes || in.Protocol == gatewayv1.HTTPProtocolType && in.TLS != nil {
			m.invalid(at.at("tls"), "tls does not fit protocol %s", in.Protocol)("use HTTPS to terminate TLS, or TLS with mode: Passthrough")
		}
	case gatewayv1.TLSProtocolType:
		out.Whole, out.Passes = true, passes
		if !passes { // the only kind that Istio 1.28 accepts here
			out.Kinds = append(out.Kinds, KindTCPRoute)
		}
	case gatewayv1.TCPProtocolType:
		out.Whole = true
		if in.TLS != nil || in.Hostname != nil {
			out.Rejected = m.trouble(at.at("protocol"), string(gatewayv1.ListenerReasonUnsupportedProtocol),
				"a TCP listener has no tls and no hostname; remove them, or use protocol TLS with a TLSRoute")
		}
	default:
		out.Rejected = m.trouble(at.at("protocol"), string(gatewayv1.ListenerReasonUnsupportedProtocol), fmt.Sprintf("protocol %.64q is not supported; use HTTP, HTTPS, TLS or TCP", in.Protocol))
		return out
	}
	m.listenerOptions(tls.Options, at.at("tls", "options"))
	if (in.Protocol == gatewayv1.HTTPSProtocolType || in.Protocol == gatewayv1.TLSProtocolType) && !passes {
		m.certificates(&out, tls.CertificateRefs, at.at("tls", "certificateRefs"))
	}
	if why := out.Unbindable(&mesh.Workload{SecretReader: mesh.ControlPlaneReader()}, out.Port); why != "" {
		out.Rejected = m.trouble(at.at("port"), string(gatewayv1.ListenerReasonPortUnavailable), why)
	}
	if in.AllowedRoutes != nil {
		m.allowedRoutes(&out, in.AllowedRoutes, at.at("allowedRoutes"))
	}
	return out
}

// listenerOptions rejects Istio's options, because tls-terminate-mode can require client certificates, and notes the others.
func (m *maker) listenerOptions(options map[gatewayv1.AnnotationKey]gatewayv1.AnnotationValue, at step) {
	var ignored []string
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if domain, _, _ := strings.Cut(string(key), "/"); strings.HasSuffix("."+domain, ".istio.io") {
			m.unsupported(at, "option %s is not supported yet", key)("remove it; to verify clients, use a Gateway of networking.istio.io")
		} else {
			ignored = append(ignored, string(key))
		}
	}
	if len(ignored) > 0 {
		m.info(mesh.CodeNoEffect, at, "options of other implementations are ignored: %s", strings.Join(ignored, ", "))("no change is needed")
	}
}

// certificates makes a listener terminate TLS.
func (m *maker) certificates(l *rule.Listener, refs []gatewayv1.SecretObjectReference, at step) {
	context := &tlsv3.CommonTlsContext{TlsParams: &tlsv3.TlsParameters{
		TlsMinimumProtocolVersion: tlsv3.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
	}}
	if !l.Whole {
		context.AlpnProtocols = []string{"h2", "http/1.1"}
	}
	l.TLS = &rule.Terminate{Context: rule.Encode(&tlsv3.DownstreamTlsContext{CommonTlsContext: context})}
	invalid := string(gatewayv1.ListenerReasonInvalidCertificateRef)
	if m.within(len(refs), maxListeners, at); len(refs) == 0 {
		l.Certificates = m.trouble(at, invalid, "the listener terminates TLS, but names no certificate")
	}
	for i, ref := range refs {
		name := mesh.CredentialName{Namespace: cmp.Or(string(valueOr(ref.Namespace, "")), m.item.Namespace), Name: string(ref.Name)}
		if groupOf(valueOr(ref.Group, "")) != "" || valueOr(ref.Kind, "Secret") != "Secret" || !mesh.IsLabel(name.Namespace) || !mesh.IsObjectName(name.Name) {
			l.Certificates = m.trouble(at.at(i), invalid, fmt.Sprintf("%.300q is not a reference to a Secret", name))
		} else if !slices.Contains(l.TLS.Credentials, name.String()) {
			l.TLS.Credentials = append(l.TLS.Credentials, name.String())
		}
	}
}

func (m *maker) allowedRoutes(l *rule.Listener, in *gatewayv1.AllowedRoutes, at step) {
	if fitting := l.Kinds; len(in.Kinds) > 0 {
		l.Kinds = nil
		for i, k := range in.Kinds {
			if valueOr(k.Group, gatewayAPIGroup) != gatewayAPIGroup || !slices.Contains(fitting, string(k.Kind)) {
				l.OtherKinds = m.trouble(at.at("kinds", i), string(gatewayv1.ListenerReasonInvalidRouteKinds), fmt.Sprintf("kind %.64q cannot attach to this listener; use one of %v", k.Kind, fitting))
			} else if !slices.Contains(l.Kinds, string(k.Kind)) {
				l.Kinds = append(l.Kinds, string(k.Kind))
			}
		}
	}
	namespaces := valueOr(in.Namespaces, gatewayv1.RouteNamespaces{})
	from := valueOr(namespaces.From, gatewayv1.NamespacesFromSame)
	if l.AnyNamespace = from != gatewayv1.NamespacesFromSame; from == gatewayv1.NamespacesFromSelector {
		l.Namespaces = m.namespaceSelector(namespaces.Selector, at.at("namespaces", "selector"))
	}
}

func (m *maker) namespaceSelector(selector *metav1.LabelSelector, at step) (terms []rule.Requirement) {
	if _, err := metav1.LabelSelectorAsSelector(selector); err != nil || selector == nil {
		m.invalid(at, "the selector is missing or invalid")("set matchLabels or matchExpressions, or use from: All")
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(selector.MatchLabels)) {
		terms = append(terms, rule.Requirement{Key: key, Values: []string{selector.MatchLabels[key]}})
	}
	for _, e := range selector.MatchExpressions {
		terms = append(terms, rule.Requirement{Key: e.Key, Values: e.Values, Not: e.Operator == metav1.LabelSelectorOpNotIn || e.Operator == metav1.LabelSelectorOpDoesNotExist})
	}
	return terms
}

// rejectConflicts rejects the listeners that a gateway cannot tell apart. The API forbids choosing a winner.
func rejectConflicts(all []rule.Listener) {
	usable := slices.DeleteFunc(slices.Clone(all), func(l rule.Listener) bool { return l.Rejected.Reason != "" })
	for i := range all {
		l := &all[i]
		for k := range usable {
			if other := &usable[k]; other.PortName != l.PortName {
				l.Rejected = cmp.Or(l.Rejected, l.Conflict(other))
			}
		}
	}
}
