package analyze_test

import (
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule/guard"
)

func TestRangesOfOneFamilyAreReportedForDualStackPods(t *testing.T) {
	const four, six = "{from: [{source: {ipBlocks: [10.0.0.0/8]}}]}", "{when: [{key: source.ip, values: ['fd00::/8']}]}"
	const remote = "{from: [{source: {notRemoteIpBlocks: ['fd00::/8']}}]}"
	pod := mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Labels: map[string]string{"app": "web"},
		Address: netip.MustParseAddr("10.0.0.9"), SecondAddress: netip.MustParseAddr("fd00::9"),
	}}
	for _, c := range []struct{ why, app, rules, want string }{
		{"only IPv4", "web", four, "spec.rules[0].from[0].source.ipBlocks"},
		{"only IPv6", "web", six, "spec.rules[0].when[0].values"},
		{"a rule for each family", "web", four + "," + six, ""},
		{"each attribute counts alone", "web", four + "," + six + "," + remote, "spec.rules[2].from[0].source.notRemoteIpBlocks"},
		{"single-stack pods", "reviews", four, ""},
	} {
		text := object("AuthorizationPolicy", "shop", "p", "{selector: {matchLabels: {app: "+c.app+"}}, action: DENY, rules: ["+c.rules+"]}")
		file := config.File{Data: []byte(strings.Replace(text, "networking.", "security.", 1)), IPStack: ipstack.Dual}
		objects, _ := config.Decode([]config.File{file}, "shop")
		got := ""
		for _, f := range analyze.Planned(cluster(t, "").Apply(pod), objects) {
			if f.Code == guard.CodeOneFamily {
				got = f.Path
			}
		}
		if got != c.want {
			t.Errorf("%s: got a finding at %q, want %q", c.why, got, c.want)
		}
	}
}
