package config

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/mesh"
)

// externalName returns the *mesh.Bypassed of an ExternalName Service, or nil.
func (m *maker) externalName(spec *corev1.ServiceSpec) any {
	target := strings.TrimSuffix(spec.ExternalName, ".")
	if !mesh.IsSubdomain(target) {
		m.invalid(step{"spec", "externalName"}, "externalName %.300q is not a DNS name", spec.ExternalName)(
			"use a lower-case name, such as reviews.shop.svc.cluster.local")
		return nil
	}
	out := &mesh.Bypassed{Why: "has type ExternalName", ExternalName: mesh.Host(target)}
	out.Declared = &mesh.Service{ExportTo: m.annotatedExportTo()}
	if len(spec.Ports) <= maxPorts && slices.ContainsFunc(spec.Ports, isTCPPort) {
		out.Declared.Ports, _ = m.ports(spec.Ports)
	}
	return out
}

func isTCPPort(p corev1.ServicePort) bool {
	return cmp.Or(p.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
}
