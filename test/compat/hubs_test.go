//go:build integration

package compat

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/mesh/dataformat"
)

func TestMembersBehindHubsOfEveryReleaseOpenWhole(t *testing.T) {
	var config controlplane.Config
	must(0, config.HubPorts.UnmarshalText([]byte("15500-15501")))(t)
	for _, release := range releases(t, `([5-9]|\d\d+)`) {
		fixture, recorded := unpack(t, release)
		for _, cluster := range []string{"east", "west", "north"} {
			dir := filepath.Join(fixture, "hubs", cluster)
			t.Run(release+"/"+cluster+"/first start", func(t *testing.T) { opensWhole(t, dir, recorded, config) })
			t.Run(release+"/"+cluster+"/second start", func(t *testing.T) {
				if socket := opensWhole(t, dir, recorded, config); cluster == "east" {
					keepsHubPorts(t, dir, socket)
				}
			})
		}
	}
}

// keepsHubPorts checks the authority cluster's data that no recorded output shows.
func keepsHubPorts(t *testing.T, dir, socket string) {
	if format := must(dataformat.Parse(dir, read(t, filepath.Join(dir, "data", dataformat.Name))))(t); format < dataformat.Tunnels {
		t.Errorf("the data has format %d, which has no tunnels", format)
	}
	prints := func(want string, args ...string) {
		out, err := exec.CommandContext(t.Context(), "../../bin/isthmus", append(args, "--admin", socket)...).CombinedOutput()
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("isthmus %v does not print %q: %v\n%s", args, want, err, out)
		}
	}
	prints("has no free port", "cluster", "token", "create", "third", "--via", "east") // north and the stored token hold both
	prints("north", "cluster", "ungrant", "north", "*")                                // signs the next federation document
	prints(`north .*:15500,.*:15500 via east,west +[^* ]`, "cluster", "list", "-o", "wide")
}
