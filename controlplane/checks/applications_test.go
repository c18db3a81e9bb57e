package checks

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

func TestCheckApplications(t *testing.T) {
	web, gone := mesh.WorkloadName{Namespace: "me", Name: "web-1"}, mesh.WorkloadName{Namespace: "me", Name: "gone"}
	registered := map[mesh.WorkloadName]*mesh.Workload{web: {}}
	up, down, shy := proxies.Port{Number: 8000}, proxies.Port{Number: 9999, State: proxies.Down}, proxies.Port{Number: 8000, State: proxies.Down, LoopbackOnly: true}
	tests := []struct {
		why   string
		who   mesh.WorkloadName
		ports []proxies.Port
		says  string // empty: ok
	}{
		{"all answer", web, []proxies.Port{up}, ""},
		{"not started yet", web, []proxies.Port{down}, ""},
		{"somebody's service has a wrong port", web, []proxies.Port{up, down}, "me/web-1 on port 9999"},
		{"it listens on loopback", web, []proxies.Port{shy}, "only on 127.0.0.1, so other workloads cannot reach them: me/web-1 on port 8000"},
		{"loopback first", web, []proxies.Port{{Number: 7000}, shy, down}, "only on 127.0.0.1"},
		{"busy is no mistake", web, []proxies.Port{up, {Number: 9000, State: proxies.Busy}}, ""},
		{"not registered any more", gone, []proxies.Port{shy}, ""},
	}
	for _, test := range tests {
		c := Applications(immutable.From(registered), map[mesh.WorkloadName]proxies.Facts{test.who: {Ports: test.ports}})
		if test.says == "" && c.Status != "ok" || test.says != "" && (c.Status != "warn" || c.Hint == "" || !strings.Contains(c.Message, test.says)) {
			t.Errorf("%s: %v, want %q", test.why, c, test.says)
		}
	}
}
