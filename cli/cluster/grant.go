package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// grantDoc is what cluster grant and ungrant print in JSON.
type grantDoc struct {
	Cluster    string   `json:"cluster"`
	Namespaces []string `json:"namespaces"`
}

func newClusterGrant(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "grant NAME NAMESPACE...",
		Short: "Allow a cluster to export from more namespaces",
		Long: `Allows a member to export services from namespaces that its join token did not list; "*" means all.
Run this command on the authority cluster.`,
		Example: "  isthmus --context east cluster grant west bank",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return grant(c.Context(), g, &adminpb.GrantNamespacesRequest{Cluster: args[0], Namespaces: args[1:]})
		},
	}
}

func newClusterUngrant(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "ungrant NAME NAMESPACE...",
		Short:   "Revoke a cluster's permission to export from namespaces",
		Example: "  isthmus --context east cluster ungrant west bank",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return grant(c.Context(), g, &adminpb.GrantNamespacesRequest{Cluster: args[0], Namespaces: args[1:], TakeBack: true})
		},
	}
}

func grant(ctx context.Context, g *command.Globals, request *adminpb.GrantNamespacesRequest) error {
	return command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		r, err := cp.Federation.GrantNamespaces(ctx, request)
		if err != nil {
			return err
		}
		doc := grantDoc{Cluster: request.GetCluster(), Namespaces: terminal.OrEmpty(r.GetNamespaces())}
		return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
			what := strings.Join(doc.Namespaces, ", ")
			switch {
			case what == "":
				what = "no namespace"
			case what == "*":
				what = "all namespaces"
			}
			p.Printf("cluster %s may export from %s\n", terminal.Clean(doc.Cluster), terminal.Clean(what))
		}})
	})
}
