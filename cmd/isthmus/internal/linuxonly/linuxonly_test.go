package linuxonly_test

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/clitest"
	"isthmus.dev/isthmus/cmd/isthmus/internal/linuxonly"
	"isthmus.dev/isthmus/cmd/isthmus/internal/route"
	"isthmus.dev/isthmus/internal/cli"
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
		code := cli.Run(t.Context(), cli.Config{
			Out: io.Discard, Err: &stderr, Env: func(string) string { return "" },
			Locate: func(_, cluster string) (string, error) { return "", linuxonly.DemoCluster(cluster) },
		}, clitest.Root(func(g *cli.Globals) []*cobra.Command {
			return append(route.Commands(g), linuxonly.Command("demo", "Run the demo"))
		}), strings.Fields(args))
		if code != exit.Failed || !strings.Contains(stderr.String(), want) {
			t.Errorf("isthmus %s: exit code %d, stderr %q; want %d and %q", args, code, stderr.String(), exit.Failed, want)
		}
	}
}
