package trust

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/report"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
)

// verifyDoc is what trust verify prints in JSON.
type verifyDoc struct {
	Checks []report.Check `json:"checks"`
	Pairs  []pairDoc      `json:"pairs"`
}

type pairDoc struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	OK    bool    `json:"ok"`
	Error *string `json:"error"`
}

func newTrustVerify(g *cli.Globals) *cobra.Command {
	request := &admin.VerifyTrustRequest{}
	c := &cobra.Command{
		Use:   "verify",
		Short: "Verify certificates and test a TLS handshake with every member",
		Long: `Performs a TLS handshake with every other member, and verifies each of this cluster's certificate
chains against every local trust anchor. The exit code is 1 if any check fails.`,
		Example: "  isthmus --context east trust verify",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return client.With(c.Context(), g, func(ctx context.Context, cp client.Client) error {
				r, err := cp.Trust.VerifyTrust(ctx, request)
				if err != nil {
					return err
				}
				doc, failed := verifyDoc{Checks: report.ChecksOf(r.GetChecks()), Pairs: []pairDoc{}}, 0
				var names []string
				for _, check := range doc.Checks {
					names = append(names, check.ID)
					if check.Status == health.Fail {
						failed++
					}
				}
				for _, p := range r.GetPairs() {
					doc.Pairs = append(doc.Pairs, pairDoc{p.GetFrom(), p.GetTo(), p.GetError() == "", output.Optional(p.GetError())})
					if p.GetError() != "" {
						failed++
					}
				}
				if err := g.Printer.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) { printVerify(p, doc) }}); err != nil || failed == 0 {
					return err
				}
				return hint.Wrap(hint.Code(fmt.Errorf("%s failed", output.Count(failed, "check")), "trust_broken"), "run 'isthmus trust status' on the authority cluster, and 'isthmus check' on the failing cluster")
			})
		},
	}
	c.Flags().StringSliceVar(&request.Clusters, "cluster-to", nil, "test the handshake only with this cluster; repeatable")
	return c
}

func printVerify(p *output.Printer, doc verifyDoc) {
	grid := output.NewGrid("FROM", "TO", "HANDSHAKE")
	for _, pair := range doc.Pairs {
		result := output.Cell{Text: "ok", Color: output.Green}
		if !pair.OK {
			result = output.Cell{Text: *pair.Error, Color: output.Red}
		}
		grid.Cells(output.Cell{Text: pair.From}, output.Cell{Text: pair.To}, result)
	}
	grid.Print(p, "no other members")
	p.Printf("\n")
	report.PrintChecks(p, doc.Checks)
}
