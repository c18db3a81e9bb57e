package cluster_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/cluster"
	"isthmus.dev/isthmus/internal/exit"
)

func TestClusterCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"ListClusters": &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "east", Role: "authority", Self: true}, {Name: "west"}}},
		"EvictCluster": &adminpb.EvictClusterResponse{TrustedBy: []*adminpb.StillTrusting{{Cluster: "north", Proxy: "shop/web-1"}, {Cluster: "south"}}},
	})
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"cluster list -o name", exit.Done, "cluster/east\ncluster/west\n"},
		{"cluster evict west", exit.NotAllowed, "confirmation is required"},
		{"cluster evict west --yes", exit.Timeout, "may still trust cluster west: shop/web-1 of north, cluster south"},
		{"cluster init East --federation mesh.example.com", exit.Usage, "East"},
	} {
		out, errs, code := clitest.Run(t, cluster.Commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
