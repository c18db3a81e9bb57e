package command_test

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/route"
	"isthmus.dev/isthmus/internal/exit"
)

func TestCommandsExplainThatTheyNeedLinux(t *testing.T) {
	for args, want := range map[string]string{
		"demo":                          "isthmus demo runs only on Linux",
		"demo up --clusters 2 --detach": "isthmus demo runs only on Linux",
		"--cluster east demo status":    "isthmus demo runs only on Linux",
		"demo status -o json":           `"code":"linux_only"`,
		"--cluster east service list":   "select a Kubernetes cluster with --context",
	} {
		var stderr strings.Builder
		code := command.Run(t.Context(), command.Config{
			Out: io.Discard, Err: &stderr, Env: func(string) string { return "" },
			Locate: func(_, cluster string) (string, error) { return "", command.DemoNeedsLinux(cluster) },
		}, clitest.Root(func(g *command.Globals) []*cobra.Command {
			return append(route.Commands(g), command.LinuxOnly("demo", "Run the demo"))
		}), strings.Fields(args))
		if code != exit.Failed || !strings.Contains(stderr.String(), want) {
			t.Errorf("isthmus %s: exit code %d, stderr %q; want %d and %q", args, code, stderr.String(), exit.Failed, want)
		}
	}
}
