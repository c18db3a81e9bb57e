package analyze

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// Planned are the findings that a change of the configuration brings: those about the objects that are set, and those about
// others that they would not have without it. What is wrong with an object by itself was found when it was read.
func Planned(state world.Folded, set []config.Object, gone ...mesh.ObjectName) []mesh.Finding {
	return planned(state, coverage{}, set, gone)
}

// Applied returns the state with some objects set and others deleted.
func Applied(state world.Folded, set []config.Object, gone ...mesh.ObjectName) world.Folded {
	updates := append(updatesOf(set), mesh.SetRejected{}) // no proxy has judged that state yet
	for _, name := range gone {
		updates = append(updates, mesh.SetObject{Name: name})
	}
	return state.Apply(updates...)
}

func planned(state world.Folded, c coverage, set []config.Object, gone []mesh.ObjectName) []mesh.Finding {
	names, places := slices.Clone(gone), map[string]*config.Object{}
	for i := range set {
		names, places[set[i].ID().String()] = append(names, set[i].ID()), &set[i]
	}
	before := &Analyzer{snapshot: state.Snapshot(), coverage: c}
	after := &Analyzer{snapshot: Applied(state, set, gone...).Snapshot(), coverage: c}
	var out []mesh.Finding
	seen := map[mesh.Finding]bool{} // a delegate's findings come from its own analysis and from that of each delegator
	fresh := func(f mesh.Finding) bool {
		f.File, f.Line = "", 0
		had := seen[f]
		seen[f] = true
		return !had
	}
	for _, object := range set {
		for _, f := range after.Object(object.ID()) {
			if place := cmp.Or(places[f.Object], &object); f.File == "" {
				f.File, f.Line = place.File, place.Line
			}
			if fresh(f) {
				out = append(out, f)
			}
		}
	}
	for _, name := range Around(names, before.snapshot, after.snapshot) {
		for _, f := range before.Object(name) {
			fresh(f)
		}
		for _, f := range after.Object(name) {
			if fresh(f) {
				out = append(out, f)
			}
		}
	}
	return out
}

// updatesOf are what sets objects.
func updatesOf(set []config.Object) []mesh.Update {
	var updates []mesh.Update
	for _, object := range set {
		if w, ok := object.Value.(*mesh.Workload); ok {
			updates = append(updates, mesh.SetWorkload{Workload: w})
			continue
		}
		updates = append(updates, mesh.SetObject{Name: object.ID(), Value: object.Value})
	}
	return updates
}

// Alone are the findings of objects that are checked without a control plane, beside others that are there. With no others, the
// objects are taken to be only part of a mesh's configuration, which may refer to things that are defined elsewhere.
func Alone(there, set []config.Object) []mesh.Finding {
	return planned(world.Folded{}.Apply(updatesOf(there)...), coverage{partial: len(there) == 0}, set, nil)
}
