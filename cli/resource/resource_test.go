package resource_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/resource"
	"isthmus.dev/isthmus/internal/exit"
)

func TestResourceCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"Get":     &adminpb.GetResponse{},
		"Delete":  &adminpb.DeleteResponse{},
		"Analyze": &adminpb.AnalyzeResponse{Findings: []*adminpb.Finding{{Code: "ISM0102", Level: "error"}}},
	})
	commands := func(g *command.Globals) []*cobra.Command { return resource.Commands(g, resource.Config{}) }
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"get vs -o json", exit.Done, `"kind":"VirtualServiceList","items":[]`},
		{"get vs reviews", exit.Failed, "search all namespaces: isthmus get VirtualService -A"},
		{"delete vs reviews", exit.Done, "virtualservice.networking.istio.io/reviews deleted\n"},
		{"analyze", exit.Findings, "1 error found"},
	} {
		out, errs, code := clitest.Run(t, commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
