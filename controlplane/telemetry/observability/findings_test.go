package observability

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/analyze"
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

func TestConfigurationChangeAnalyzesItsNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var state world.Folded
		var findings Findings
		apply := func(namespace string, own ...mesh.Finding) (full bool) {
			t.Helper()
			state = state.Apply(mesh.SetObject{Name: mesh.ObjectName{Kind: "VirtualService", Namespace: namespace, Name: "web"}, Findings: own})
			s := state.Snapshot()
			if diff := cmp.Diff(analyze.Objects(s), findings.ByObject(s)); diff != "" {
				t.Errorf("after a change in %s (-want +got):\n%s", namespace, diff)
			}
			return findings.full == s
		}
		state = state.Apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}}})
		invalid := mesh.Finding{Level: mesh.LevelError}
		apply("bank", invalid)
		if apply("shop", invalid) || apply("bank") {
			t.Error("a change in one namespace analyzed all")
		}
		if !apply(mesh.SystemNamespace, invalid) {
			t.Error("a mesh-wide change did not analyze all")
		}
		apply("shop")
		time.Sleep(maxPause)
		last := findings.snapshot
		findings.ByObject(last)
		if findings.full != last {
			t.Error("the other namespaces were not analyzed after the pause")
		}
	})
}
