package proxies

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestWorkloadWithoutSidecarStaysReady(t *testing.T) {
	name, now := mesh.WorkloadName{Namespace: "shop", Name: "vm"}, time.Unix(0, 0)
	m, state := newMachine(time.Second, time.Minute, never), world.Folded{}
	apply := func(updates ...mesh.Update) {
		for len(updates) > 0 {
			state = state.Apply(updates...)
			updates = m.published(now, state.Snapshot())
		}
	}
	ready := func() bool { return state.Snapshot().Workloads.At(name).Ready }
	apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: name, Ready: true}})
	m.opened(name, 1)
	late := m.reported(name, 1, facts{})
	apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: name, Bare: true, Ready: true}})
	if apply(late...); !ready() {
		t.Error("a report from before the sidecar was removed keeps the workload unready")
	}
	m.ended(now, name, 1)
	if apply(m.passed(now.Add(time.Hour))...); !ready() {
		t.Error("the end of the former sidecar's stream makes the workload unready")
	}
	if apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: name}}); ready() {
		t.Error("it is ready before its new sidecar has reported")
	}
}
