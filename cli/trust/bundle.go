package trust

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

func newTrustBundle(g *command.Globals) *cobra.Command {
	request := &adminpb.TrustBundleRequest{}
	c := &cobra.Command{
		Use:   "bundle",
		Short: "Print a cluster's root CAs as a SPIFFE bundle",
		Long: `Prints the root CAs of one trust domain, for use outside the federation. SPIRE and other SPIFFE
software read JWKS; most other software reads PEM. The bundle changes when the root CA is rotated.`,
		Example: `  isthmus --context east trust bundle > east.jwks
  isthmus --context east trust bundle --trust-domain west.mesh.example.com --format pem`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case request.Format != "jwks" && request.Format != "pem":
				return exit.Usagef("--format %q is neither jwks nor pem", request.Format)
			case g.Printer.Format != terminal.Table && (g.Printer.Format != terminal.JSON || request.Format == "pem"):
				return exit.Usagef("-o %s does not apply to a bundle; use --format", g.Printer.Format)
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.TrustBundle(ctx, request)
				if err != nil {
					return err
				}
				_, err = g.Printer.Out.Write(r.GetBundle())
				return err
			})
		},
	}
	c.Flags().StringVar(&request.TrustDomain, "trust-domain", "", "trust domain of a member or a link (default: this cluster's)")
	c.Flags().StringVar(&request.Format, "format", "jwks", "bundle format: jwks or pem")
	return c
}
