package kube

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// compiledService is [compiled] for a Service. Its value is a *mesh.Service, a *mesh.Bypassed or a *mesh.ClusterSetIP.
func compiledService(by *config.Compiler, u *unstructured.Unstructured) mesh.SetObject {
	name := mesh.ServiceName{Namespace: u.GetNamespace(), Name: u.GetName()}
	out := mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}}
	var spec corev1.ServiceSpec
	fields, _ := u.Object["spec"].(map[string]any)
	if runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &spec) != nil {
		return out
	}
	address, second := by.IPStack.Pick(append([]string{spec.ClusterIP}, spec.ClusterIPs...)...)
	if of := (mesh.ServiceName{Namespace: name.Namespace, Name: u.GetLabels()[mesh.LabelImport]}); of.Name != "" && of.Derived() == name {
		if address.IsValid() {
			out.Value = &mesh.ClusterSetIP{Import: of, Address: address}
		}
		return out
	}
	value, findings := compile(by, u)
	out.Findings = passing(findings)
	if alias, ok := value.(*mesh.Bypassed); ok {
		out.Value = alias
		return out
	}
	traits := traitsOf(&spec)
	service, _ := value.(*mesh.Service)
	if service == nil || !traits.Headless && !address.IsValid() {
		out.Value = &mesh.Bypassed{Why: unexportable(&spec, traits, by.IPStack), Address: address, SecondAddress: second}
		return out
	}
	service.Listed, service.Headless, service.Address, service.Traits = true, traits.Headless, address, traits
	service.SecondAddress = second
	out.Value = service
	return out
}

func traitsOf(spec *corev1.ServiceSpec) *mesh.Traits {
	t := &mesh.Traits{
		Headless:     spec.ClusterIP == corev1.ClusterIPNone,
		NodeLocal:    spec.InternalTrafficPolicy != nil && *spec.InternalTrafficPolicy == corev1.ServiceInternalTrafficPolicyLocal,
		Distribution: valueOf(spec.TrafficDistribution),
	}
	if spec.SessionAffinity == corev1.ServiceAffinityClientIP {
		t.AffinitySeconds = uint32(corev1.DefaultClientIPServiceAffinitySeconds)
		if c := spec.SessionAffinityConfig; c != nil && c.ClientIP != nil && c.ClientIP.TimeoutSeconds != nil {
			t.AffinitySeconds = uint32(*c.ClientIP.TimeoutSeconds)
		}
	}
	for _, p := range spec.Ports {
		t.Ports = append(t.Ports, mesh.DeclaredPort{
			Name: p.Name, Number: uint32(p.Port), Transport: string(cmp.Or(p.Protocol, corev1.ProtocolTCP)), AppProtocol: valueOf(p.AppProtocol),
		})
	}
	return t
}

// unexportable returns [mesh.Bypassed.Why].
func unexportable(spec *corev1.ServiceSpec, t *mesh.Traits, stack ipstack.Stack) string {
	switch {
	case spec.Type == corev1.ServiceTypeExternalName:
		return "has type ExternalName"
	case !slices.ContainsFunc(t.Ports, func(p mesh.DeclaredPort) bool { return p.Transport == mesh.TransportTCP }):
		return "has no TCP port"
	case len(spec.IPFamilies) > 0 && !slices.Contains(spec.IPFamilies, corev1.IPv4Protocol) && !stack.HasIPv6():
		return "has no IPv4 address"
	}
	return "has more than 64 ports, or a port that the mesh does not support"
}
