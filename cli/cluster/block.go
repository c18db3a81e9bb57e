package cluster

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// blockPatience is how long block waits, where --timeout does not say otherwise, until no proxy trusts the cluster any more.
const blockPatience = 20 * time.Second

// blockDoc is what cluster block and unblock print in JSON.
type blockDoc struct {
	Cluster   string       `json:"cluster"`
	Blocked   bool         `json:"blocked"`
	TrustedBy []trustedDoc `json:"trustedBy"`
}

func newClusterBlock(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "block NAME",
		Short: "Block traffic from and to another cluster, in this cluster only",
		Long: `Blocks another member in this cluster only. This cluster rejects its certificates and requests,
closes its open connections, removes its services and stops contacting it.

The block lasts until 'isthmus cluster unblock'. To remove the member everywhere, use
'isthmus cluster evict'.`,
		Example: "  isthmus --context east cluster block west",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return block(c.Context(), g, &adminpb.BlockClusterRequest{Cluster: args[0], WaitMs: g.Patience(c, blockPatience).Milliseconds()})
		},
	}
}

func newClusterUnblock(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "unblock NAME",
		Short:   "Unblock a blocked cluster",
		Example: "  isthmus --context east cluster unblock west",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return block(c.Context(), g, &adminpb.BlockClusterRequest{Cluster: args[0], Unblock: true})
		},
	}
}

func block(ctx context.Context, g *command.Globals, request *adminpb.BlockClusterRequest) error {
	return command.Connected(ctx, g, func(ctx context.Context, cp command.Client) error {
		r, err := cp.Federation.BlockCluster(ctx, request)
		if err != nil {
			return err
		}
		for _, warning := range r.GetWarnings() {
			g.Printer.Progressf("warning: %s", terminal.Clean(warning))
		}
		doc := blockDoc{Cluster: request.GetCluster(), Blocked: r.GetBlocked(), TrustedBy: trustedDocs(r.GetTrustedBy())}
		err = g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
			if doc.Blocked {
				p.Printf("cluster %s is blocked in this cluster; to undo: isthmus cluster unblock %s\n", doc.Cluster, doc.Cluster)
			} else {
				p.Printf("cluster %s is not blocked\n", doc.Cluster)
			}
		}})
		if err != nil {
			return err
		}
		return stillTrusted(doc.Cluster, doc.TrustedBy, "the block is in effect; find out why these proxies are not synced: isthmus proxy status")
	})
}
