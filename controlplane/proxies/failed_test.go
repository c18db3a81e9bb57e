package proxies

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestWorkloadFailsOnlyAfterItHasBeenReady(t *testing.T) {
	name := mesh.WorkloadName{Namespace: "me", Name: "a"}
	m := newMachine(time.Second, time.Minute, never)
	m.published(time.Unix(0, 0), world.Folded{}.Apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: name}}).Snapshot())
	m.opened(name, 1)
	for _, step := range []struct {
		report string
		failed bool
	}{{"8000 down", false}, {"8000 up", false}, {"8000 down", true}, {"8000 up", false}} {
		updates := m.reported(name, 1, says(step.report))
		if len(updates) != 1 || updates[0].(mesh.SetHealth).Failed != step.failed {
			t.Errorf("after %q: got %+v, want failed to be %t", step.report, updates, step.failed)
		}
	}
}
