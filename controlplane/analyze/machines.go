package analyze

import (
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// unexported reports whether a workload is a WorkloadEntry that other clusters cannot reach through a service.
func (z *Analyzer) unexported(service *mesh.Service, w *mesh.Workload) bool {
	if b := z.snapshot.Backends.At(service.Name); b != nil && b.Bridged[w.Name] {
		return false
	}
	// Partial input does not show whether an edge proxy runs.
	return service.Export != nil && w.Bare && (w.Machine || !service.Listed) && len(z.snapshot.Edges) == 0 && !z.coverage.partial
}

func sidecarFix(w *mesh.Workload) string {
	const fix = "enroll the machine and give the workload a sidecar"
	if w.Machine {
		return fix + ", or set the Helm value edge.enabled=true and check the Deployment isthmus-edge"
	}
	return fix
}

// exportedEntries checks the WorkloadEntries of an exported service.
func (a *analysis) exportedEntries(service *mesh.Service) {
	a.foreignEndpoints(service)
	var names []string
	var fix string
	for _, w := range a.snapshot.Backends.At(service.Name).Instances {
		if a.unexported(service, w) {
			names, fix = append(names, w.Name.Name), sidecarFix(w)
		}
	}
	if len(names) > 0 {
		a.warn(mesh.CodeExportNoSidecar, rule.Origin{Path: "metadata.name"}, fix,
			"Service %s selects WorkloadEntries without a sidecar, and no edge proxy is ready, so other clusters send them no traffic: %s", service.Name, hint.Several(names, mostListed))
	}
}

// workloadEntry checks a WorkloadEntry against the services that select it.
func (a *analysis) workloadEntry(name mesh.WorkloadName) {
	w, serving := a.snapshot.Workloads.At(name), a.snapshot.Serving.At(name)
	if w != nil {
		a.entryAddress(w)
	}
	if w == nil || serving == nil {
		return
	}
	for _, service := range serving.Services {
		if a.unexported(service, w) {
			a.warn(mesh.CodeExportNoSidecar, rule.Origin{Path: "spec"}, sidecarFix(w),
				"Service %s is exported, but this workload has no sidecar and no edge proxy is ready, so other clusters send it no traffic", service.Name)
		}
	}
}
