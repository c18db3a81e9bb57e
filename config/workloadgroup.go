package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// WorkloadGroup is the template for the WorkloadEntries that enrolled machines register.
type WorkloadGroup struct {
	// Account is empty if the template sets no service account.
	Account string
	// Labels are those of spec.template and spec.metadata; the latter take precedence, as in Istio.
	Labels   map[string]string
	Ports    map[string]uint32
	Locality string
	Weight   uint32
	// Probe has the syntax of [mesh.ParseProbe]. It is empty if the group has no probe.
	Probe string
}

const (
	groupTest   = "config TestWorkloadGroupOf"
	probeTiming = "No effect: the sidecar probes at its own interval."
	probeByTCP  = "Replaced by a TCP probe, with a warning."
)

var workloadGroupFields = fieldTable([]field{
	{path: "spec.metadata.labels", note: "Labels of the group's workloads. They take precedence over `template.labels`.", test: groupTest},
	{path: "spec.metadata.annotations", note: "No effect.", test: groupTest},
	{path: "spec.template.serviceAccount", note: "The service account of the group's workloads.", test: groupTest},
	{path: "spec.template.labels", test: groupTest},
	{path: "spec.template.ports", note: "As in a [WorkloadEntry](workloadentry.md).", test: groupTest},
	{path: "spec.template.locality", note: "As in a [WorkloadEntry](workloadentry.md).", test: groupTest},
	{path: "spec.template.weight", standard: "1", test: groupTest},
	{path: "spec.template.network", note: oneNetwork, test: groupTest},
	{path: "spec.template.address", note: "Must be empty: each machine registers its own address.", test: groupTest},
	{path: "spec.probe.httpGet.path", standard: "/", note: "The sidecar requests this path on every HTTP port of the workload, and probes the other ports by TCP.", test: groupTest},
	{path: "spec.probe.httpGet.port", note: "If `template.ports` is set, this must be its only HTTP port. Otherwise the probe is replaced by a TCP probe, with a warning.", test: groupTest},
	{path: "spec.probe.httpGet.host", note: "Only the workload itself is probed. A host other than `localhost` or a loopback address gets a warning and a TCP probe.", test: groupTest},
	{path: "spec.probe.httpGet.scheme", standard: "HTTP", note: "HTTPS gets a warning and a TCP probe.", test: groupTest},
	{path: "spec.probe.httpGet.httpHeaders.name", note: probeByTCP, test: groupTest},
	{path: "spec.probe.httpGet.httpHeaders.value", note: probeByTCP, test: groupTest},
	{path: "spec.probe.grpc.port", note: probeByTCP, test: groupTest},
	{path: "spec.probe.grpc.service", note: probeByTCP, test: groupTest},
	{path: "spec.probe.exec.command", note: probeByTCP, test: groupTest},
	{path: "spec.probe.tcpSocket.port", note: "The sidecar probes every port that the workload serves, and no other port or host.", test: groupTest},
	{path: "spec.probe.tcpSocket.host", note: "The sidecar probes every port that the workload serves, and no other port or host.", test: groupTest},
	{path: "spec.probe.initialDelaySeconds", note: probeTiming, test: groupTest},
	{path: "spec.probe.timeoutSeconds", note: probeTiming, test: groupTest},
	{path: "spec.probe.periodSeconds", note: probeTiming, test: groupTest},
	{path: "spec.probe.successThreshold", note: probeTiming, test: groupTest},
	{path: "spec.probe.failureThreshold", note: probeTiming, test: groupTest},
})

// WorkloadGroupOf reads a WorkloadGroup of a registry. The error names the object and its first invalid field.
func WorkloadGroupOf(o Object) (WorkloadGroup, error) {
	if o.Kind != KindWorkloadGroup {
		return WorkloadGroup{}, fmt.Errorf("%s is not a %s", o.ID(), KindWorkloadGroup)
	}
	r := &report{}
	if it := decodeObject(o, r); it != nil {
		return it.group, nil
	}
	at := slices.IndexFunc(r.findings, func(f mesh.Finding) bool { return f.Level == mesh.LevelError })
	if at < 0 {
		return WorkloadGroup{}, fmt.Errorf("%s cannot be read", o.ID())
	}
	f := r.findings[at]
	return WorkloadGroup{}, hint.Wrap(fmt.Errorf("%s is invalid: %s: %s", o.ID(), f.Path, f.Message), cmp.Or(f.Fix, "correct the object and apply it again"))
}

// lowerWorkloadGroup returns nil, because a group configures no proxy.
func lowerWorkloadGroup(m *maker) any {
	var spec istio.WorkloadGroup
	if !m.message(&spec) {
		return nil
	}
	t := spec.GetTemplate()
	if t == nil {
		m.invalid([]any{"spec", "template"}, "the WorkloadGroup has no template")("add spec.template, for example with serviceAccount")
		return nil
	}
	if t.Address != "" {
		m.invalid([]any{"spec", "template", "address"}, "a template cannot have an address: each machine registers its own")("remove the address, or create a WorkloadEntry")
	}
	e := entry{account: t.ServiceAccount, locality: t.Locality, ports: t.Ports, weight: t.Weight}
	_, faults := e.workload(mesh.WorkloadName{}, ipstack.IPv4)
	for _, f := range faults {
		if f.steps[1] != "address" {
			m.invalid(append([]any{"spec", "template"}, f.steps[1:]...), "%s", f.message)
		}
	}
	if len(spec.GetMetadata().GetAnnotations()) > 0 {
		m.info(mesh.CodeNoEffect, []any{"spec", "metadata", "annotations"}, "annotations are not copied to the group's WorkloadEntries, and do not configure their sidecars")(
			"remove them; set a sidecar's options on its machine")
	}
	m.item.group = WorkloadGroup{
		Account: t.ServiceAccount, Labels: mergeLabels(t.Labels, spec.GetMetadata().GetLabels()), Ports: t.Ports,
		Locality: t.Locality, Weight: t.Weight, Probe: m.groupProbe(spec.Probe, t.Ports),
	}
	return nil
}

// groupProbe converts a readiness probe. One that the sidecar cannot run becomes a TCP probe, which a healthy workload always passes.
func (m *maker) groupProbe(p *istio.ReadinessProbe, ports map[string]uint32) string {
	if p == nil {
		return ""
	}
	if p.InitialDelaySeconds|p.TimeoutSeconds|p.PeriodSeconds|p.SuccessThreshold|p.FailureThreshold != 0 {
		m.info(mesh.CodeNoEffect, []any{"spec", "probe"}, "the probe's delay, timeout, period and thresholds have no effect: the sidecar uses its own")("no change is needed")
	}
	byTCP := func(why string, steps ...any) string {
		m.warning(mesh.CodeNoEffect, append([]any{"spec", "probe"}, steps...), "%s, so the sidecar only checks that the workload's ports accept connections", why)(
			"use tcpSocket, or httpGet with a path on the workload's only HTTP port")
		return string(mesh.ProbeTCP)
	}
	get, socket := p.GetHttpGet(), p.GetTcpSocket()
	switch {
	case p.GetExec() != nil:
		return byTCP("exec probes are not supported", "exec")
	case p.GetGrpc() != nil:
		return byTCP("gRPC probes are not supported", "grpc")
	case socket != nil && !isOwnHost(socket.Host):
		return byTCP("a probe of another host is not supported", "tcpSocket", "host")
	case socket != nil && !listsPort(ports, socket.Port):
		return byTCP(fmt.Sprintf("port %d is not in spec.template.ports", socket.Port), "tcpSocket", "port")
	case socket != nil:
		return string(mesh.ProbeTCP)
	case get == nil:
		return ""
	case !isOwnHost(get.Host):
		return byTCP("a probe of another host is not supported", "httpGet", "host")
	case get.Scheme != "" && !strings.EqualFold(get.Scheme, "HTTP"):
		return byTCP("probes with scheme "+get.Scheme+" are not supported", "httpGet", "scheme")
	case len(get.HttpHeaders) > 0:
		return byTCP("probes with headers are not supported", "httpGet", "httpHeaders")
	case !listsPort(ports, get.Port):
		return byTCP(fmt.Sprintf("port %d is not in spec.template.ports", get.Port), "httpGet", "port")
	}
	for _, name := range slices.Sorted(maps.Keys(ports)) {
		if ports[name] != get.Port && protocols[protocolInName(strings.ToLower(name))] == mesh.HTTP {
			return byTCP(fmt.Sprintf("an HTTP probe would also apply to port %q", name), "httpGet", "port")
		}
	}
	probe, err := mesh.ParseProbe("http:/" + strings.TrimPrefix(get.Path, "/"))
	if err != nil {
		m.invalid([]any{"spec", "probe", "httpGet", "path"}, "%v", err)
	}
	return probe.String()
}

// listsPort reports whether a template has a port. One without ports may serve any.
func listsPort(ports map[string]uint32, number uint32) bool {
	return len(ports) == 0 || slices.Contains(slices.Collect(maps.Values(ports)), number)
}

func isOwnHost(host string) bool {
	address, _ := netip.ParseAddr(host) // the zero Addr is not loopback
	return host == "" || host == "localhost" || address.IsLoopback()
}
