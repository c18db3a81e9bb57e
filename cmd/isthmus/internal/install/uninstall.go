package install

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/output"
)

func newUninstall(g *cli.Globals, open client.Opener) *cobra.Command {
	var purge, yes bool
	c := &cobra.Command{
		Use:   "uninstall [--context NAME]",
		Short: "Remove Isthmus from a Kubernetes cluster",
		Long: `Deletes the resources that 'isthmus install' created. The command keeps the CRDs and your custom
resources. It also keeps the Secrets in isthmus-system that hold the cluster's keys and federation
state, so the cluster is still a member after you reinstall Isthmus.

--purge also deletes the keys, the federation state, and unused CRDs that 'isthmus install' created.
Run 'isthmus cluster leave' before you purge. Purging the authority cluster leaves the federation
without an authority cluster.

Pods keep their sidecars until they restart. They can call each other until their certificates
expire, which takes a few hours.`,
		Example: "  isthmus uninstall --context west",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g.Timeout = g.Patience(c, installTimeout)
			if purge && !yes {
				if err := g.Confirm(c.Context(), "permanently delete the cluster's keys?"); err != nil {
					return err
				}
			}
			return uninstall(c.Context(), g, open, purge)
		},
	}
	c.Flags().BoolVar(&purge, "purge", false, "also delete the cluster's keys and federation state")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

func uninstall(ctx context.Context, g *cli.Globals, open client.Opener, purge bool) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	documents, err := chart.Rendered(nil, nil)
	if err != nil {
		return err
	}
	stored, err := valuesDocument(nil)
	if err != nil {
		return err
	}
	documents = append(stored, documents...)
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	gone := []string{}
	each := func(object string) { gone = append(gone, object) }
	err = platform.Remove(ctx, documents, each)
	if err == nil && purge {
		err = platform.Purge(ctx, each)
	}
	if err != nil {
		return err
	}
	return g.Printer.Print(output.View{Doc: map[string]any{"deleted": gone, "purged": purge}, Names: gone, Text: func(p *output.Printer) {
		p.Printf("%s deleted\n", output.Count(len(gone), "object"))
	}})
}
