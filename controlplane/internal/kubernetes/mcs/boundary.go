package mcs

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/admission"
	"isthmus.dev/isthmus/internal/boundary"
	"isthmus.dev/isthmus/mesh"
)

// withinBoundaries returns the import with the exporters withdrawn that clients without a sidecar may not use at some port.
func withinBoundaries(snapshot *world.Snapshot, i *mesh.Import) *mesh.Import {
	h := build.Host(snapshot, i.Service.ClusterSetHost())
	if h == nil {
		return i
	}
	var limits boundary.List
	for _, p := range i.Ports {
		limits = append(limits, h.EdgeBoundaries(p.Number)...)
	}
	out := *i
	out.Exporters = slices.Clone(i.Exporters)
	for k := range out.Exporters {
		e := &out.Exporters[k]
		e.Withdrawn = e.Withdrawn || limits.Excludes(string(e.Cluster), e.Region) != ""
	}
	return &out
}

// deniesEdge reports whether another cluster's policies may deny the edge proxy a request that this cluster's allow.
func deniesEdge(snapshot *world.Snapshot, name mesh.ServiceName, e *mesh.Exporter) bool {
	identity := string(snapshot.Principals().Domain) + mesh.WorkloadID("", mesh.SystemNamespace, mesh.EdgeAccount).Path
	return admission.Denies(snapshot.Admissions.At(name), admission.Decode(e.Admission), identity) != ""
}
