package event

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestCrashDiffersFromScalingToZero(t *testing.T) {
	for name, c := range map[string]struct{ entry, ready, draining, crashed bool }{
		"a process fails":            {entry: true, crashed: true},
		"a process is stopped":       {entry: true, draining: true},
		"a healthy entry is deleted": {entry: true, ready: true},
		"a pod is deleted":           {},
	} {
		got := removal(c.entry, c.ready, c.draining)
		if slices.ContainsFunc(got, func(e Event) bool { return e.Reason == Crashed }) != c.crashed {
			t.Errorf("%s: got %+v, want a crash: %t", name, got, c.crashed)
		}
	}
}

// removal returns the events of removing a service's last workload.
func removal(entry, ready, draining bool) []Event {
	state, before := quiet()
	w := *state.Snapshot().Workloads.At(webPod)
	w.Entry = entry
	state = state.Apply(mesh.SetWorkload{Workload: &w}, mesh.SetHealth{Name: webPod, Ready: ready})
	before.Snapshot = state.Snapshot()
	standing(side, mesh.Standing{Connected: true, Draining: draining})(before, state)
	after := *before
	after.Snapshot = state.Apply(mesh.DeleteWorkload{Name: webPod}).Snapshot()
	return Step(before, &after)
}
