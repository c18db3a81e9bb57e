package mcs

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/eligibility"
)

// verdicts has, by TCP port, those of an import's exporters for clients without a sidecar.
type verdicts map[uint32][]eligibility.Verdict

func verdictsOf(snapshot *world.Snapshot, i *mesh.Import) verdicts {
	h, out := build.Host(snapshot, i.Service.ClusterSetHost()), verdicts{}
	for _, p := range i.Ports {
		out[p.Number] = h.EdgeDestination(p.Number).Verdicts("")
	}
	return out
}

// outside reports whether a boundary excludes an exporter at some port. A pod's DNS record cannot depend on the port.
func (all verdicts) outside(exporter int) bool {
	for _, at := range all {
		if at[exporter].Excluded == eligibility.Boundary {
			return true
		}
	}
	return false
}

// drainedPorts returns the ports at which an edge proxy can carry connections to a better exporter, if this cluster's is drained.
// At those, the local endpoints are the standby.
func drainedPorts(snapshot *world.Snapshot, i *mesh.Import, own *mesh.Exporter) (out []mesh.DeclaredPort) {
	if !own.Drained || len(snapshot.Edges) == 0 {
		return nil
	}
	all := verdictsOf(snapshot, i)
	for _, p := range i.Resolution.Ports {
		if edgePort(snapshot, i, p) != 0 && slices.ContainsFunc(all[p.Number], eligibility.Verdict.Preferred) {
			out = append(out, p)
		}
	}
	return out
}
