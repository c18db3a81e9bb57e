package dashboard

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

func TestTargetSelectsTheSameControlPlane(t *testing.T) {
	kubernetes := command.Globals{Kubernetes: command.Kubernetes{Kubeconfig: "/k", Context: "prod"}}
	for _, test := range []struct {
		flags  command.Globals
		shared bool
		want   string
	}{
		{command.Globals{}, false, ""},
		{command.Globals{Cluster: "east"}, false, "--cluster east"},
		{command.Globals{Admin: "/run/a.sock"}, false, "--admin /run/a.sock"},
		{command.Globals{Credential: "/c"}, false, "--credential /c"},
		{command.Globals{Credential: "/c"}, true, ""},
		{kubernetes, false, "--kubeconfig /k --context prod"},
		{kubernetes, true, "--context prod"},
	} {
		test.flags.Env = func(string) string { return "" }
		if got := strings.Join(targetOf(&test.flags, test.shared), " "); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
