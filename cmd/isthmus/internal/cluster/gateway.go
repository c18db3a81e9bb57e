package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/output"
)

func newClusterSetGateway(g *cli.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "set-gateway [HOST:PORT...]",
		Short: "Change the addresses at which other clusters reach this one",
		Long: `Replaces this cluster's east-west gateway addresses in the federation document. The authority cluster
must be reachable. Keep the old addresses working until 'isthmus cluster list' shows the new ones in
every cluster. On plain machines, the gateway listens on the ports of these addresses.

On Kubernetes, the addresses then no longer follow the Service isthmus-gateway. Run the command
without arguments to follow it again.`,
		Example: "  isthmus cluster set-gateway 192.0.2.10:15443 192.0.2.11:15443",
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), g.Timeout)
			defer cancel()
			conn, err := g.Connect(ctx)
			if err != nil {
				return err
			}
			defer conn.Close()
			set, err := adminrpc.NewGatewaysClient(conn).SetGateways(ctx, &adminrpc.GatewayAddresses{Addresses: args})
			if err != nil {
				return err
			}
			return g.Printer.Print(output.View{Doc: map[string][]string{"gateways": set.GetAddresses()}, Names: set.GetAddresses(), Text: func(p *output.Printer) {
				p.Printf("other clusters reach this one at %s\n", output.Clean(strings.Join(set.GetAddresses(), ", ")))
			}})
		},
	}
}
