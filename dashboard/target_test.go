package dashboard

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/cli"
)

func TestTargetSelectsTheSameControlPlane(t *testing.T) {
	kubernetes := cli.Globals{Kubernetes: cli.Kubernetes{Kubeconfig: "/k", Context: "prod"}}
	for _, test := range []struct {
		flags  cli.Globals
		shared bool
		want   string
	}{
		{cli.Globals{}, false, ""},
		{cli.Globals{Cluster: "east"}, false, "--cluster east"},
		{cli.Globals{Admin: "/run/a.sock"}, false, "--admin /run/a.sock"},
		{cli.Globals{Credential: "/c"}, false, "--credential /c"},
		{cli.Globals{Credential: "/c"}, true, ""},
		{kubernetes, false, "--kubeconfig /k --context prod"},
		{kubernetes, true, "--context prod"},
	} {
		test.flags.Env = func(string) string { return "" }
		if got := strings.Join(targetOf(&test.flags, test.shared), " "); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
