package trust_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/trust"
	"isthmus.dev/isthmus/internal/exit"
)

func TestTrustCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"VerifyTrust": &adminpb.VerifyTrustResponse{Checks: []*adminpb.Check{{Id: "anchor", Status: "fail"}, {Id: "chain", Status: "warn"}}},
		"ListLinks":   &adminpb.ListLinksResponse{Links: []*adminpb.Link{{Name: "partner"}}},
		"ListSecrets": &adminpb.ListSecretsResponse{},
	})
	commands := func(g *command.Globals) []*cobra.Command { return trust.Commands(g, nil) } // no row uses Kubernetes
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"trust verify", exit.Failed, "1 check failed"},
		{"trust rotate --force", exit.Usage, "--force requires --deadline"},
		{"federation link list -o name", exit.Done, "link/partner\n"},
		{"secret list -o json", exit.Done, `"kind":"SecretList","items":[]`},
	} {
		out, errs, code := clitest.Run(t, commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
