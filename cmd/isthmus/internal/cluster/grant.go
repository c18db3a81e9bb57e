package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/output"
)

// grantDoc is what cluster grant and ungrant print in JSON.
type grantDoc struct {
	Cluster    string   `json:"cluster"`
	Namespaces []string `json:"namespaces"`
}

func newClusterGrant(g *cli.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "grant NAME NAMESPACE...",
		Short: "Allow a cluster to export from more namespaces",
		Long: `Allows a member to export services from namespaces that its join token did not list; "*" means all.
Run this command on the authority cluster.`,
		Example: "  isthmus --context east cluster grant west bank",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return grant(c.Context(), g, &admin.GrantNamespacesRequest{Cluster: args[0], Namespaces: args[1:]})
		},
	}
}

func newClusterUngrant(g *cli.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "ungrant NAME NAMESPACE...",
		Short:   "Revoke a cluster's permission to export from namespaces",
		Example: "  isthmus --context east cluster ungrant west bank",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return grant(c.Context(), g, &admin.GrantNamespacesRequest{Cluster: args[0], Namespaces: args[1:], TakeBack: true})
		},
	}
}

func grant(ctx context.Context, g *cli.Globals, request *admin.GrantNamespacesRequest) error {
	return client.With(ctx, g, func(ctx context.Context, cp client.Client) error {
		r, err := cp.Federation.GrantNamespaces(ctx, request)
		if err != nil {
			return err
		}
		doc := grantDoc{Cluster: request.GetCluster(), Namespaces: output.OrEmpty(r.GetNamespaces())}
		return g.Printer.Print(output.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *output.Printer) {
			what := strings.Join(doc.Namespaces, ", ")
			switch {
			case what == "":
				what = "no namespace"
			case what == "*":
				what = "all namespaces"
			}
			p.Printf("cluster %s may export from %s\n", output.Clean(doc.Cluster), output.Clean(what))
		}})
	})
}
