package config

import (
	"maps"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// AnnotationProxy says what stands beside a workload: a mesh.ProxyKind, which is mesh.EastWest for a gateway's own entry.
const AnnotationProxy = "isthmus.dev/proxy"

// Annotations of a WorkloadEntry that an enrolled machine has registered.
const (
	// AnnotationMachine is the name of the machine.
	AnnotationMachine = "isthmus.dev/machine"
	// AnnotationEnrollment identifies the machine's enrollment. It becomes [mesh.Workload.UID].
	AnnotationEnrollment = "isthmus.dev/enrollment"
)

// labelTLSMode is Istio's label for whether a workload accepts mesh mTLS: "istio" or "disabled".
const labelTLSMode = istiotrust.Label

// istioProxy is the value of [settings.Proxy] for a workload that has Istio's sidecar, and so none of ours.
const istioProxy mesh.ProxyKind = "istio"

// DefaultAccount is the service account of a workload that names none.
const DefaultAccount = "default"

func lowerWorkload(m *maker) any {
	var spec istio.WorkloadEntry
	if !m.message(&spec) {
		return nil
	}
	kind := mesh.ProxyKind(m.setting(settings.Proxy).Text)
	if m.bad || kind == mesh.EastWest {
		return nil
	}
	e := entry{
		address: spec.Address, account: spec.ServiceAccount, locality: spec.Locality, ports: spec.Ports,
		labels: mergeLabels(spec.Labels, m.meta.Labels), weight: spec.Weight,
	}
	w, faults := e.workload(mesh.WorkloadName{Namespace: m.item.Namespace, Name: m.item.Name}, m.item.IPStack)
	for _, f := range faults {
		fix := m.invalid(f.steps, "%s", f.message)
		if f.steps[1] == "address" && !w.Address.IsValid() && isHostName(e.address) {
			fix("set the machine's IPv4 address; for a host name, use the endpoints of a ServiceEntry with resolution: DNS")
		}
	}
	w.UID, w.Ingress, w.Bare = m.meta.Annotations[AnnotationEnrollment], kind == mesh.Ingress, kind == "" && !e.declaresSidecar()
	if kind == istioProxy {
		w.Bare, w.Labels = true, mergeLabels(w.Labels, map[string]string{labelTLSMode: istiotrust.Mutual})
	}
	w.Entry, w.Since = true, m.item.Created
	switch {
	case m.bad:
	case w.Bare: // no handshake proves that the address is the workload's
		m.publicAddress(e.address, []any{"spec", "address"})
	case kind == "":
		m.warning(mesh.CodeEntryUnregistered, []any{"spec"}, "the WorkloadEntry declares a sidecar, so it receives no traffic until an enrolled machine registers workload %s at %s", w.Name, w.Address)(
			"enroll the machine and add the workload; if it has no sidecar, set the label %s: disabled", labelTLSMode)
	}
	return w
}

// lowerKubernetesWorkload is lowerWorkload for a Kubernetes cluster.
func lowerKubernetesWorkload(m *maker) any {
	value := lowerWorkload(m)
	if w, ok := value.(*mesh.Workload); ok {
		w.Machine = true
	}
	return value
}

// declaresSidecar applies Istio's rule: the label decides, and without it a service account implies a sidecar.
func (e *entry) declaresSidecar() bool {
	if mode, set := e.labels[labelTLSMode]; set {
		return mode == "istio"
	}
	return e.account != ""
}

// mergeLabels returns the labels of both maps; those of over take precedence.
func mergeLabels(base, over map[string]string) map[string]string {
	if len(over) == 0 {
		return base
	}
	all := make(map[string]string, len(base)+len(over))
	maps.Copy(all, base)
	maps.Copy(all, over)
	return all
}
