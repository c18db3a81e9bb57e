package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// AnnotationExportTo lists the clusters that may call an exported service, separated by commas; every member if it is
// missing.
const AnnotationExportTo = "isthmus.dev/export-to"

const maxPorts = 64

func lowerService(m *maker) any {
	spec, ok := m.serviceSpec()
	if !ok {
		return nil
	}
	if spec.Type == corev1.ServiceTypeExternalName {
		return m.externalName(spec)
	}
	if spec.ExternalName != "" {
		m.invalid(step{"spec", "externalName"}, "externalName has no effect on a Service of this type")("set type: ExternalName, or remove the field")
	}
	if isHeadless(spec) {
		m.unsupported([]any{"spec", "clusterIP"}, "a headless service (clusterIP: None) is supported only on Kubernetes")(
			"remove clusterIP: the mesh assigns the service a virtual IP")
		return nil
	}
	return m.service(spec)
}

// serviceSpec decodes a Service and checks its name.
func (m *maker) serviceSpec() (*corev1.ServiceSpec, bool) {
	var svc corev1.Service
	if err := json.Unmarshal(m.whole, &svc); err != nil {
		m.problem(nil, "spec", "%v", err)
	} else if err := (mesh.ServiceName{Namespace: m.item.Namespace, Name: m.item.Name}).Validate(); err != nil {
		m.problem(nil, "metadata.name", "%v", err)("use at most 63 characters and no dots, as Kubernetes requires for a Service")
	}
	return &svc.Spec, !m.bad
}

// service returns the *mesh.Service of a spec, or nil if it has no usable ports.
func (m *maker) service(spec *corev1.ServiceSpec) any {
	name := mesh.ServiceName{Namespace: m.item.Namespace, Name: m.item.Name}
	if spec.Type == corev1.ServiceTypeNodePort || spec.Type == corev1.ServiceTypeLoadBalancer {
		m.info(mesh.CodeSkipped, []any{"spec", "type"}, "type %s: the mesh routes only its own workloads to the Service, and does not expose it externally", spec.Type)(
			"no change is needed; external access through Kubernetes is unaffected")
	}
	if len(spec.Ports) == 0 || len(spec.Ports) > maxPorts {
		m.problem(nil, "spec.ports", "a Service needs 1 to %d ports, not %d", maxPorts, len(spec.Ports))
		return nil
	}
	tcp, udp := m.ports(spec.Ports)
	return &mesh.Service{
		Name: name, Selector: spec.Selector, Ports: tcp, UDP: udp, ExportTo: m.annotatedExportTo(), Headless: isHeadless(spec),
		ZonePreference: m.zonePreference(spec), Global: m.setting(settings.Global).Optional(),
	}
}

// ports are those of a service that the mesh leads to, by number. Others are left out, with a warning if one is left; but for those for UDP in the
// namespaces of gateways, where HTTP/3 gets in.
func (m *maker) ports(all []corev1.ServicePort) (out, udp []mesh.Port) {
	type listener struct {
		number   int32
		protocol corev1.Protocol
	}
	var skipped []string
	numbers, names := map[listener]bool{}, map[string]bool{}
	for i, p := range all {
		at := func(field string) []any { return []any{"spec", "ports", i, field} }
		protocol := cmp.Or(p.Protocol, corev1.ProtocolTCP)
		if p.Port < 1 || p.Port > 65535 {
			m.invalid(at("port"), "port %d is not in 1..65535", p.Port)
		}
		if p.Name == "" && len(all) > 1 {
			m.invalid(at("name"), "each port needs a name when a Service has several ports")
		} else if p.Name != "" && !mesh.IsLabel(p.Name) {
			m.invalid(at("name"), "port name %q is not a DNS-1123 label", p.Name)
		}
		if numbers[listener{p.Port, protocol}] || (p.Name != "" && names[p.Name]) {
			m.invalid(at("port"), "port %d (%q) is listed twice", p.Port, p.Name)
		}
		numbers[listener{p.Port, protocol}], names[p.Name] = true, true
		port := mesh.Port{Name: p.Name, Number: uint32(p.Port)}
		switch {
		case protocol == corev1.ProtocolTCP:
			m.targetPort(&port, p.TargetPort, at("targetPort"))
			m.protocol(&port, p.AppProtocol, i)
			out = append(out, port)
		case protocol == corev1.ProtocolUDP && (m.item.Namespace == mesh.SystemNamespace || m.item.Namespace == mesh.IstioNamespace):
			m.targetPort(&port, p.TargetPort, at("targetPort"))
			udp = append(udp, port)
		default:
			skipped = append(skipped, fmt.Sprintf("%d (%s)", p.Port, protocol))
		}
	}
	switch {
	case len(out) == 0 && len(udp) > 0:
		m.unsupported([]any{"spec", "ports"}, "the Service has only UDP ports")("add the TCP port too: clients discover HTTP/3 through it")
	case len(out) == 0:
		m.unsupported([]any{"spec", "ports"}, "the Service has no TCP port, and the mesh carries only TCP: %s", strings.Join(skipped, ", "))(
			"do not apply the Service to the mesh: its traffic bypasses the sidecars")
	case len(skipped) > 0:
		n, path := m.locate([]any{"spec", "ports"})
		m.r.at(n, m.item.ID().String()).level(mesh.LevelWarning, mesh.CodeSkipped, "", path, "the mesh carries only TCP, so it ignores port %s", strings.Join(skipped, ", "))(
			"no change is needed; traffic to these ports bypasses the mesh")
	}
	slices.SortFunc(out, func(a, b mesh.Port) int { return cmp.Compare(a.Number, b.Number) })
	return out, udp
}

// targetPort says where the application listens: at a number, by default the service's; or where each workload says its port of
// that name is.
func (m *maker) targetPort(port *mesh.Port, t intstr.IntOrString, at []any) {
	port.TargetPort = port.Number
	switch {
	case t.Type == intstr.String:
		if problems := validation.IsValidPortName(t.StrVal); len(problems) > 0 {
			m.invalid(at, "target port %q is not a valid port name: %s", t.StrVal, problems[0])("use the name or number of a workload port")
		}
		port.TargetPort, port.TargetName = 0, t.StrVal
	case t.IntVal < 0 || t.IntVal > 65535:
		m.invalid(at, "target port %d is not in 1..65535", t.IntVal)
	case t.IntVal != 0:
		port.TargetPort = uint32(t.IntVal)
	}
}

func lowerExport(m *maker) any {
	name := mesh.ServiceName{Namespace: m.item.Namespace, Name: m.item.Name}
	if err := name.Validate(); err != nil {
		m.problem(nil, "metadata.name", "%v", err)
		return nil
	}
	if err := mesh.CheckSNI(name.ClusterSetHost()); err != nil {
		m.bad = true
		m.r.at(m.root, m.item.ID().String()).add(mesh.CodeLongName, "", "metadata.name", "%v", err)("choose a shorter service or namespace name")
		return nil
	}
	sidecar := m.setting(settings.RequireSidecar)
	export := &mesh.Export{
		To: m.clusters(settings.ExportTo), RoutesFrom: m.clusters(settings.AcceptRoutes),
		RequireSidecar: sidecar.Bool, AcceptEdge: sidecar.Set && !sidecar.Bool,
		Drained: m.setting(settings.Drain).Bool, WaivesPolicyGap: m.setting(settings.WaivePolicyGap).Bool,
	}
	export.Labels, export.Annotations = m.exportedMetadata()
	return export
}

// clusters reads a ServiceExport's list of cluster names.
func (m *maker) clusters(s *settings.Setting) (out []mesh.ClusterName) {
	const fix = "use the names from isthmus cluster list, separated by commas"
	names := m.setting(s)
	if s.Restricts && names.Set && len(names.List) == 0 {
		m.invalid(names.at, "%s lists no cluster", s.Key)("remove the annotation to export to every member, or delete the export")
	}
	for _, name := range names.List {
		switch err := mesh.ClusterName(name).Validate(); {
		case err == nil:
			out = append(out, mesh.ClusterName(name))
		case s.Lenient:
			m.warning(mesh.CodeInvalid, names.at, "%s: %q is not a cluster name and is ignored", s.Key, name)(fix)
		default:
			m.invalid(names.at, "%s: %v", s.Key, err)(fix)
		}
	}
	return out
}
