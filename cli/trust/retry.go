package trust

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

type retryDoc struct {
	Issuer   string `json:"issuer"`
	Repeated bool   `json:"repeated"`
}

func newRootRetry(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "retry",
		Short: "Repeat a failed request to Vault PKI or cert-manager",
		Long: `The control plane does not repeat a request that the issuer denied, or answered with an unusable
certificate. Correct the issuer, then run this command on the authority cluster.`,
		Example: "  isthmus --context east trust root retry",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return withRoots(c.Context(), g, func(ctx context.Context, roots adminrpc.RootCertificationClient) error {
				r, err := roots.RetryRootRequest(ctx, &adminrpc.RetryRootRequestRequest{})
				if err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{Doc: retryDoc{r.GetIssuer(), r.GetRepeated()}, Text: func(p *terminal.Printer) {
					if r.GetRepeated() {
						p.Printf("repeating the request to %s; isthmus check shows the result\n", terminal.Clean(r.GetIssuer()))
					} else {
						p.Printf("no request to %s has failed\n", terminal.Clean(r.GetIssuer()))
					}
				}})
			})
		},
	}
}
