package kubernetes

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestRootsDue(t *testing.T) {
	state := func(anchors, uid string) *world.Snapshot {
		name, s := mesh.WorkloadName{Namespace: "shop", Name: "db-0"}, &world.Snapshot{Ready: true}
		s.Workloads = s.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name, UID: uid}})
		if anchors != "" {
			s.Trust = &mesh.Trust{AnchorPEM: []byte(anchors)}
		}
		return s
	}
	all := []string{mesh.SystemNamespace, "shop"}
	for _, test := range []struct {
		why      string
		old, now *world.Snapshot
		want     []string
	}{
		{"a leader that starts does not take its cluster for alone", &world.Snapshot{}, &world.Snapshot{}, nil},
		{"it has started", &world.Snapshot{}, state("a", "1"), all},
		{"nothing that matters", state("a", "1"), state("a", "1"), nil},
		{"a pod is made anew, and perhaps its namespace", state("a", "1"), state("a", "2"), all[1:]},
		{"other anchors", state("a", "1"), state("b", "1"), all},
		{"the cluster has left", state("a", "1"), state("", "1"), all[:1]},
		{"it stays alone", state("", "1"), state("", "2"), nil},
	} {
		if got := rootsDue(test.old, test.now); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.why, got, test.want)
		}
	}
}
