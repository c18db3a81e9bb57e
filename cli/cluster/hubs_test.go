package cluster_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/cluster"
	"isthmus.dev/isthmus/cli/route"
)

func TestCommandsNameCarriedMembers(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"ListClusters": &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{
			{Name: "east", Role: "authority", State: "ready", Self: true}, {Name: "west", State: "ready"}, {Name: "south", State: "dead"},
			{Name: "a", Via: []string{"west"}}, {Name: "b", Via: []string{"west", "east"}},
			{Name: "c", Via: []string{"south", "west"}}, {Name: "d", Via: []string{"east"}},
		}},
		"Status":       &adminpb.StatusResponse{Cluster: "west", Role: "member"},
		"DrainStatus":  &adminrpc.DrainStatusResponse{Cluster: "west", Drained: true, Measured: true},
		"SetDrained":   &adminrpc.SetDrainedResponse{},
		"ListServices": &adminpb.ListServicesResponse{},
		"Leave":        &adminpb.LeaveResponse{},
		"EvictCluster": &adminpb.EvictClusterResponse{},
		"Forecast":     &adminpb.ForecastResponse{},
	})
	expect := func(command, text string, want bool) {
		t.Helper()
		group := cluster.Commands
		if strings.HasPrefix(command, "whatif") {
			group = route.Commands
		}
		out, errs, _ := clitest.Run(t, group, append(strings.Fields(command), "--admin", socket)...)
		if strings.Contains(out+errs, text) != want {
			t.Errorf("isthmus %s: want %q in the output: %t\n%s%s", command, text, want, out, errs)
		}
	}
	const cutOff = "without west, no ready hub carries traffic to a, c;"
	for _, command := range []string{
		"cluster drain --yes", "cluster leave --yes", "cluster evict west --yes",
		"whatif --if cluster:west=gone", "whatif --if gateway:west=gone", "whatif --if evict:west",
	} {
		expect(command, cutOff, true)
		expect(command, "open connections to b may close", true)
		expect(command+" -o json", `"carried":[{"name":"a","otherHubs":[]},{"name":"b","otherHubs":["east"]},{"name":"c","otherHubs":[]}]`, true)
	}
	expect("cluster evict west", cutOff, true) // before the confirmation
	expect("cluster drain --yes", "it also still carries the traffic to a, b, c", true)
	expect("whatif --if cluster:west=gone --if gateway:east=gone", "no ready hub carries traffic to a, b, c, d;", true)
	expect("whatif --if cluster:west=drained", "hub", false)
	expect("cluster evict a --yes", "hub", false)
}
