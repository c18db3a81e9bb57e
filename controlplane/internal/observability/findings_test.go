package observability

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestPodChangesShareAnAnalysis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var state world.Folded
		var findings Findings
		pods := 0
		newPod := func() mesh.Update {
			pods++
			return mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint(pods)}}}
		}
		analyzed := func(exact bool, updates ...mesh.Update) bool {
			state = state.Apply(updates...)
			s := state.Snapshot()
			findings.about(s, exact)
			return findings.snapshot == s
		}
		for _, c := range []struct{ pods, want int }{{100, 24}, {10000, 2}} {
			var initial []mesh.Update
			for pods < c.pods {
				initial = append(initial, newPod())
			}
			analyzed(true, initial...)
			count := 0
			for range 24 {
				time.Sleep(5 * time.Second)
				if analyzed(false, newPod()) {
					count++
				}
			}
			if count != c.want {
				t.Errorf("%d analyses in two minutes among %d pods, want %d", count, c.pods, c.want)
			}
		}
		if !analyzed(true, newPod()) {
			t.Error("a user's request got an old analysis")
		}
		route := mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: "web"}
		if !analyzed(false, mesh.SetObject{Name: route, Findings: []mesh.Finding{{Level: mesh.LevelError}}}) {
			t.Error("a configuration change was not analyzed at once")
		}
	})
}
