package resource_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/clitest"
	"isthmus.dev/isthmus/cmd/isthmus/internal/resource"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
)

func TestResourceCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"Get":     &admin.GetResponse{},
		"Delete":  &admin.DeleteResponse{},
		"Analyze": &admin.AnalyzeResponse{Findings: []*admin.Finding{{Code: "ISM0102", Level: "error"}}},
	})
	commands := func(g *cli.Globals) []*cobra.Command { return resource.Commands(g, resource.Config{}) }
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
