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
		{"it listens on loopback", web, []proxies.Port{shy}, "only on 127.0.0.1 or ::1, so other workloads cannot reach them: me/web-1 on port 8000"},
		{"loopback first", web, []proxies.Port{{Number: 7000}, shy, down}, "only on 127.0.0.1"},
		{"busy is no mistake", web, []proxies.Port{up, {Number: 9000, State: proxies.Busy}}, ""},
		{"not registered any more", gone, []proxies.Port{shy}, ""},
	}
	for _, test := range tests {
		c := Applications(immutable.From(registered), map[mesh.WorkloadName]proxies.Facts{test.who: {Ports: test.ports}})[0]
		if test.says == "" && c.Status != "ok" || test.says != "" && (c.Status != "warn" || c.Hint == "" || !strings.Contains(c.Message, test.says)) {
			t.Errorf("%s: %v, want %q", test.why, c, test.says)
		}
	}
}

func TestApplicationsWithoutProbes(t *testing.T) {
	web := mesh.WorkloadName{Namespace: "me", Name: "web-1"}
	for _, test := range []struct {
		why   string
		ready bool
		facts proxies.Facts
		want  string // a part of the status, message and hint; empty: there is no check
	}{
		{"it listens", true, proxies.Facts{PortsChecked: true}, "ok every"},
		{"the agent did not look", true, proxies.Facts{Ports: []proxies.Port{{Number: 80}}}, ""},
		{"a wrong target port", true, proxies.Facts{PortsChecked: true, ClosedPorts: []uint32{80}}, "me/web-1 on port 80 correct"},
		{"the hint suits IPv6", true, proxies.Facts{PortsChecked: true, LoopbackPorts: []uint32{80}}, ":: for IPv6"},
		{"it is starting", false, proxies.Facts{PortsChecked: true, ClosedPorts: []uint32{80}}, "ok every"},
	} {
		registered := immutable.From(map[mesh.WorkloadName]*mesh.Workload{web: {Ready: test.ready}})
		got := ""
		for _, c := range Applications(registered, map[mesh.WorkloadName]proxies.Facts{web: test.facts}) {
			got = string(c.Status) + " " + c.Message + " " + c.Hint
		}
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", test.why, got, test.want)
		}
	}
}
