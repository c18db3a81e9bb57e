package build

import (
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// told is how the calls of one workload are told about, with what it was made of. No listener depends on it, so that it can change
// while connections go on.
type told struct {
	state xds.State
	said  rule.Said
	mesh  *rule.Mesh
	names string // see denialNames
}

// telling keeps what was made, by what objects say: workloads of which the same is said share it.
type telling struct{ by sync.Map }

// retell begins anew where objects or settings are others.
func (st *step) retell() {
	if st.telling == nil || st.old.Mesh != st.new.Mesh || !st.old.Reports.Same(st.new.Reports) {
		st.telling = &telling{}
	}
}

// tell makes what a workload is to have of what it had.
func (p Plan) tell(name mesh.WorkloadName, names string, had told) told {
	var labels []map[string]string
	if w := p.seen.Workloads.At(name); w != nil && p.seen.Reports.Len() > 0 {
		labels = p.seen.Injected(w).LabelSets()
	}
	next := told{said: rule.SaidFor(labels, rule.LevelsOf(name.Namespace, p.seen.Mesh, p.seen.Reports.At)), mesh: p.seen.Mesh, names: names}
	if next.said == had.said && next.mesh == had.mesh && names == had.names {
		return had
	}
	made, known := p.telling.by.Load(next.said)
	if !known {
		state := xds.State{}
		if r, ok := translate.Telemetry(next.said, next.mesh); ok {
			state = state.Apply(xds.TelemetryType, []resource{r}, nil)
		}
		made, _ = p.telling.by.LoadOrStore(next.said, state)
	}
	next.state = withDenialNames(made.(xds.State), names)
	return next
}
