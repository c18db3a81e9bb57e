package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

func newClusterSetGateway(g *command.Globals) *cobra.Command {
	var member string
	var via []string
	command := &cobra.Command{
		Use:   "set-gateway [HOST:PORT...]",
		Short: "Change the addresses at which other clusters reach this one",
		Long: `Replaces this cluster's east-west gateway addresses and announces them to the other members, which
keep the old addresses until a new one responds. If the authority cluster is down, the federation
document is updated when it returns. On plain machines, the gateway listens on the ports of these
addresses.

On Kubernetes, the addresses then no longer follow the Service isthmus-gateway. Run the command
without arguments to follow it again.

With --via, other clusters reach this one through hubs, so it needs no inbound connection. That
requires the authority cluster.

With --for, the command overrides another member's addresses in this cluster only. Without addresses,
it removes the override. An override also ends when the federation document lists new addresses for
the member, or when it stops working and the member announces new ones.`,
		Example: `  isthmus cluster set-gateway 192.0.2.10:15443 192.0.2.11:15443
  isthmus cluster set-gateway --via east,west
  isthmus cluster set-gateway --for west 198.51.100.7:15443`,
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("via") && (len(via) == 0 || len(args) > 0 || c.Flags().Changed("for")) {
				return exit.Usagef("--via needs the names of hubs, and excludes addresses and --for")
			}
			ctx, cancel := context.WithTimeout(c.Context(), g.Timeout)
			defer cancel()
			conn, err := g.Connect(ctx)
			if err != nil {
				return err
			}
			defer conn.Close()
			if c.Flags().Changed("for") { // an empty value must not move this cluster
				return overrideGateways(ctx, g, conn, member, args)
			}
			if len(via) > 0 {
				return useHubs(ctx, g, conn, via)
			}
			return setGateways(ctx, g, conn, args)
		},
	}
	command.Flags().StringVar(&member, "for", "", "override the addresses of the member `NAME` in this cluster only")
	command.Flags().StringSliceVar(&via, "via", nil, "comma-separated hubs that give this cluster its addresses")
	return command
}

func useHubs(ctx context.Context, g *command.Globals, conn grpc.ClientConnInterface, hubs []string) error {
	set, err := adminrpc.NewAddressesClient(conn).UseHubs(ctx, &adminrpc.UseHubsRequest{Hubs: hubs})
	if err != nil {
		return err
	}
	doc := map[string]any{"gateways": terminal.OrEmpty(set.GetAddresses()), "published": true, "via": hubs}
	return g.Printer.Print(terminal.View{Doc: doc, Names: set.GetAddresses(), Text: func(p *terminal.Printer) {
		p.Printf("other clusters reach this one at %s\n", terminal.Clean(path(set.GetAddresses(), hubs)))
	}})
}

// path describes how a cluster is reached.
func path(gateways, hubs []string) string {
	if len(hubs) == 0 {
		return strings.Join(gateways, ",")
	}
	return strings.Join(gateways, ",") + " via " + strings.Join(hubs, ",")
}

func setGateways(ctx context.Context, g *command.Globals, conn grpc.ClientConnInterface, addresses []string) error {
	set, err := adminrpc.NewGatewaysClient(conn).SetGateways(ctx, &adminrpc.GatewayAddresses{Addresses: addresses})
	if err != nil {
		return err
	}
	published, err := adminrpc.NewAddressesClient(conn).GatewayPublication(ctx, &adminrpc.GatewayPublicationRequest{})
	if err != nil {
		return err
	}
	doc := map[string]any{"gateways": set.GetAddresses(), "published": published.GetPending() == ""}
	return g.Printer.Print(terminal.View{Doc: doc, Names: set.GetAddresses(), Text: func(p *terminal.Printer) {
		p.Printf("other clusters reach this one at %s\n", terminal.Clean(strings.Join(set.GetAddresses(), ", ")))
		if why := published.GetPending(); why != "" {
			p.Progressf("each member uses the addresses once they respond; the federation document is updated later: %s", terminal.Clean(why))
		}
	}})
}

func overrideGateways(ctx context.Context, g *command.Globals, conn grpc.ClientConnInterface, member string, addresses []string) error {
	request := &adminrpc.OverrideGatewaysRequest{Cluster: member, Addresses: addresses}
	set, err := adminrpc.NewAddressesClient(conn).OverrideGateways(ctx, request)
	if err != nil {
		return err
	}
	inUse := append([]string{}, set.GetAddresses()...)
	doc := map[string]any{"cluster": member, "gateways": inUse, "override": len(addresses) > 0}
	return g.Printer.Print(terminal.View{Doc: doc, Names: inUse, Text: func(p *terminal.Printer) {
		at := terminal.Clean(strings.Join(inUse, ", "))
		if len(addresses) == 0 {
			p.Printf("%s has no override; its addresses are: %s\n", member, at)
			return
		}
		p.Printf("this cluster reaches %s at %s\n", member, at)
		if why := set.GetUnreachable(); why != "" {
			p.Progressf("warning: %s does not respond there yet: %s", member, terminal.Clean(why))
		}
		p.Progressf("to remove the override, run: isthmus cluster set-gateway --for %s", member)
	}})
}
