package config

import (
	"strconv"

	security "istio.io/api/security/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// peerAuthenticationFields says what is done with each field of security.istio.io PeerAuthentication.
var peerAuthenticationFields = fieldTable([]field{
	{path: "spec.selector.matchLabels", note: "Without a selector, the object applies to every workload in its namespace. In the root namespace it applies to all namespaces. A PeerAuthentication in the root namespace that has a selector has no effect.", test: "rule TestGuardOf"},
	{path: "spec.mtls.mode", standard: "PERMISSIVE", ours: "PERMISSIVE on Kubernetes, STRICT elsewhere (as in the demo)", note: "STRICT also denies [edge proxies](../security.md#pods-without-sidecars), unless the ServiceExport accepts them. DISABLE behaves like PERMISSIVE: sidecars use mTLS with each other, unless a DestinationRule sets another `tls.mode`.", test: "translate TestClearText"},
	{path: "spec.portLevelMtls.mode", note: "Keyed by the workload's port. Requires a selector.", test: "translate TestClearText"},
})

// modes of the API. DISABLE takes mTLS as well: callers have no identity without it, and other clusters cannot be reached.
var modes = map[security.PeerAuthentication_MutualTLS_Mode]rule.Mode{
	security.PeerAuthentication_MutualTLS_STRICT: rule.Strict, security.PeerAuthentication_MutualTLS_PERMISSIVE: rule.Permissive,
	security.PeerAuthentication_MutualTLS_DISABLE: rule.Permissive,
}

// lowerPeerAuthentication makes the form of connections of one PeerAuthentication.
func lowerPeerAuthentication(m *maker, spec *security.PeerAuthentication) *rule.Object {
	labels := m.selected(spec.GetSelector().GetMatchLabels(), "spec", "selector", "matchLabels")
	tls := &rule.TLS{Mode: modes[spec.GetMtls().GetMode()], Ports: map[uint32]rule.Mode{}}
	disabled := func(mode security.PeerAuthentication_MutualTLS_Mode, at ...any) {
		if mode == security.PeerAuthentication_MutualTLS_DISABLE {
			m.info(mesh.CodeSidecarsMutual, at, "DISABLE behaves like PERMISSIVE: plaintext is accepted, but sidecars keep using mTLS, which client identity and cross-cluster traffic require")("no change is needed")
		}
	}
	disabled(spec.GetMtls().GetMode(), "spec", "mtls", "mode")
	if len(spec.PortLevelMtls) > 0 && len(labels) == 0 {
		m.invalid([]any{"spec", "portLevelMtls"}, "portLevelMtls requires a selector")("add spec.selector.matchLabels")
	}
	for number, port := range spec.PortLevelMtls {
		at := []any{"spec", "portLevelMtls", strconv.Itoa(int(number))}
		if number == 0 || number > 65535 {
			m.invalid(at, "%d is not a port", number)
		}
		disabled(port.GetMode(), at...)
		tls.Ports[number] = modes[port.GetMode()]
	}
	return &rule.Object{Name: m.item.ID(), Access: &rule.Access{Origin: m.origin(), Since: m.item.Created, Labels: labels, TLS: tls}, Source: m.whole}
}
