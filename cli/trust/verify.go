package trust

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// verifyDoc is what trust verify prints in JSON.
type verifyDoc struct {
	Checks []command.Check `json:"checks"`
	Pairs  []pairDoc       `json:"pairs"`
}

type pairDoc struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	OK    bool    `json:"ok"`
	Error *string `json:"error"`
}

func newTrustVerify(g *command.Globals) *cobra.Command {
	request := &adminpb.VerifyTrustRequest{}
	c := &cobra.Command{
		Use:   "verify",
		Short: "Verify certificates and test a TLS handshake with every member",
		Long: `Performs a TLS handshake with every other member, and verifies each of this cluster's certificate
chains against every local trust anchor. The exit code is 1 if any check fails.`,
		Example: "  isthmus --context east trust verify",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.VerifyTrust(ctx, request)
				if err != nil {
					return err
				}
				doc, failed := verifyDoc{Checks: command.ChecksOf(r.GetChecks()), Pairs: []pairDoc{}}, 0
				var names []string
				for _, check := range doc.Checks {
					names = append(names, check.ID)
					if check.Status == health.Fail {
						failed++
					}
				}
				for _, p := range r.GetPairs() {
					doc.Pairs = append(doc.Pairs, pairDoc{p.GetFrom(), p.GetTo(), p.GetError() == "", terminal.Optional(p.GetError())})
					if p.GetError() != "" {
						failed++
					}
				}
				if err := g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printVerify(p, doc) }}); err != nil || failed == 0 {
					return err
				}
				return hint.Wrap(hint.Code(fmt.Errorf("%s failed", terminal.Count(failed, "check")), "trust_broken"), "run 'isthmus trust status' on the authority cluster, and 'isthmus check' on the failing cluster")
			})
		},
	}
	c.Flags().StringSliceVar(&request.Clusters, "cluster-to", nil, "test the handshake only with this cluster; repeatable")
	return c
}

func printVerify(p *terminal.Printer, doc verifyDoc) {
	grid := terminal.NewGrid("FROM", "TO", "HANDSHAKE")
	for _, pair := range doc.Pairs {
		result := terminal.Cell{Text: "ok", Color: terminal.Green}
		if !pair.OK {
			result = terminal.Cell{Text: *pair.Error, Color: terminal.Red}
		}
		grid.Cells(terminal.Cell{Text: pair.From}, terminal.Cell{Text: pair.To}, result)
	}
	grid.Print(p, "no other members")
	p.Printf("\n")
	command.PrintChecks(p, doc.Checks)
}
