package proxy

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// configKind is one command of proxy config.
type configKind struct {
	use     string
	aliases []string
	short   string
	// subjects are the pages of Envoy's that are asked for and shown together.
	subjects []string
	// filters are the flags that narrow it down: name, fqdn, port.
	filters []string
	table   func(p *terminal.Printer, d *dump, now time.Time)
}

// configKinds are the commands but for all, in the order in which that one prints them.
var configKinds = []configKind{
	{"cluster", []string{"clusters", "c"}, "Show a proxy's Envoy clusters", []string{"clusters"}, []string{"name", "fqdn", "port", "direction", "subset"}, clusterTable},
	{"listener", []string{"listeners", "l"}, "Show a proxy's listeners", []string{"listeners"}, []string{"name", "port"}, listenerTable},
	{"route", []string{"routes", "r"}, "Show a proxy's routes", []string{"routes"}, []string{"name"}, routeTable},
	{"endpoint", []string{"endpoints", "ep", "e"}, "Show a proxy's endpoints and their health", []string{"endpoints", "hosts"}, []string{"name", "fqdn", "port"}, endpointTable},
	{"secret", []string{"secrets", "s"}, "Show a proxy's certificates and trust anchors, without keys", []string{"secrets"}, []string{"name"}, secretTable},
	{"bootstrap", []string{"b"}, "Show a proxy's bootstrap configuration", []string{"bootstrap"}, nil, bootstrapTable},
}

// configAll shows everything in one document.
var configAll = configKind{use: "all", aliases: []string{"a"}, short: "Show a proxy's whole configuration", subjects: []string{"all", "hosts"}, table: allTables}

func newProxyConfig(g *command.Globals, use string) *cobra.Command {
	c := &cobra.Command{
		Use:   use,
		Short: "Show a proxy's current Envoy configuration",
		Long: `Shows the live configuration of one sidecar or gateway. A sidecar has only the hosts that it has loaded on
demand.

-o json prints Envoy's /config_dump format, without private keys and session ticket keys. For the
subcommands "endpoint" and "all", the output also includes "cluster_statuses" from Envoy's
/clusters. If the proxy is disconnected or hangs, the command fails with the error code proxy_away.`,
		Example: "  isthmus --context east proxy config cluster reviews-v1-1.shop",
	}
	for _, kind := range append(slices.Clone(configKinds), configAll) {
		c.AddCommand(newProxyConfigKind(g, kind))
	}
	return c
}

func newProxyConfigKind(g *command.Globals, kind configKind) *cobra.Command {
	var only narrow
	c := &cobra.Command{
		Use:     kind.use + " NAME.NAMESPACE",
		Aliases: kind.aliases,
		Short:   kind.short,
		Example: "  isthmus --context east proxy config " + kind.use + " reviews-v1-1.shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			proxy, err := parseTarget(g, args[0])
			if err != nil {
				return err
			}
			if strings.Contains(g.Cluster, "|") { // istioctl's --cluster names an Envoy cluster; no demo cluster has such a name
				only.name, g.Cluster = g.Cluster, ""
			}
			if only.port < 0 || only.port > 65535 {
				return exit.Usagef("--port %d is not a valid port", only.port)
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				namespace, name, err := proxy.resolve(ctx, cp)
				if err != nil {
					return err
				}
				d := &dump{Configs: []map[string]any{}}
				for _, subject := range kind.subjects {
					if err := addPage(ctx, cp, namespace, name, subject, d); err != nil {
						return err
					}
				}
				d.narrow(only)
				if kind.use != "secret" && kind.use != "bootstrap" {
					defer noteOnDemand(ctx, &g.Printer, cp, namespace+"/"+name)
				}
				return g.Printer.Print(terminal.View{Doc: d, Names: d.names(), Text: func(p *terminal.Printer) { kind.table(p, d, time.Now()) }})
			})
		},
	}
	for _, flag := range kind.filters {
		switch flag {
		case "name":
			c.Flags().StringVar(&only.name, flag, "", "show only the Envoy resource with this name")
		case "fqdn":
			c.Flags().StringVar(&only.fqdn, flag, "", "show only entries for this host")
		case "direction":
			c.Flags().StringVar(&only.direction, flag, "", "show only inbound or outbound clusters")
		case "subset":
			c.Flags().StringVar(&only.subset, flag, "", "show only the clusters of this subset")
		case "port":
			c.Flags().IntVar(&only.port, flag, 0, "show only entries for this port")
		}
	}
	return c
}

// noteOnDemand says why a sidecar's configuration lacks hosts.
func noteOnDemand(ctx context.Context, p *terminal.Printer, cp command.Client, instance string) {
	response, _ := cp.Mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{}) // the configuration is complete without the note
	for _, proxy := range response.GetProxies() {
		if proxy.GetInstance() == instance && proxy.GetOnDemand() {
			p.Progressf("this sidecar loads each host at its first use, and has loaded %d; 'isthmus explain' covers the others too", proxy.GetLoadedHosts())
		}
	}
}

func allTables(p *terminal.Printer, d *dump, now time.Time) {
	for i, kind := range configKinds {
		if i > 0 {
			p.Printf("\n")
		}
		p.Printf("%s\n", strings.ToUpper(kind.use))
		kind.table(p, d, now)
	}
}
