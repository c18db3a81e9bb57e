package main

import (
	"os"
	"runtime"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestWorkersFollowCPULimit(t *testing.T) {
	for _, test := range []struct {
		why        string
		kind       mesh.ProxyKind
		limit      float64
		cpus, want int
	}{
		{"a sidecar does not grow with the node", mesh.Sidecar, 0, 64, 1},
		{"an east-west gateway uses several CPUs", mesh.EastWest, 0, 64, 4},
		{"an ingress gateway uses several CPUs", mesh.Ingress, 0, 64, 2},
		{"an edge proxy uses several CPUs", mesh.Edge, 0, 64, 2},
		{"a small node has fewer CPUs than the default", mesh.EastWest, 0, 1, 1},
		{"a small limit lowers the default", mesh.EastWest, 0.1, 64, 1},
		{"a whole limit is not rounded", mesh.Ingress, 1, 64, 1},
		{"a fraction is rounded up", mesh.Sidecar, 2.1, 64, 3},
		{"a large limit raises the default", mesh.Edge, 16, 64, 16},
		{"the limit exceeds the CPUs", mesh.Sidecar, 16, 4, 4},
	} {
		if got := workers(test.kind, test.limit, test.cpus); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

func TestCPULimitIgnoresAndKeepsGOMAXPROCS(t *testing.T) {
	want, _ := cpuLimit() // 0 if this system has no readable cgroup
	t.Setenv("GOMAXPROCS", "7")
	before := runtime.GOMAXPROCS(0)
	if got, _ := cpuLimit(); got != want {
		t.Errorf("the limit is %v with GOMAXPROCS set, and %v without", got, want)
	}
	if variable, now := os.Getenv("GOMAXPROCS"), runtime.GOMAXPROCS(0); variable != "7" || now != before {
		t.Errorf("GOMAXPROCS is %q in the environment and %d in the runtime, want 7 and %d", variable, now, before)
	}
}
