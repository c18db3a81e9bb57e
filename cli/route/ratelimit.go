package route

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/crdpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/yamlstream"
)

func newRateLimit(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "ratelimit", Short: "Configure a global rate limit server", Example: "  isthmus ratelimit config"}
	c.AddCommand(&cobra.Command{
		Use:   "config",
		Short: "Print the configuration for envoyproxy/ratelimit",
		Long: `Prints the configuration that envoyproxy/ratelimit needs to serve RateLimit resources that set
shared.server. It never changes, because proxies send the limit with each request.`,
		Example: `  isthmus ratelimit config > /srv/ratelimit/config/isthmus.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var doc any
			if err := yamlstream.Unmarshal([]byte(crdpb.LimitServerConfig), &doc); err != nil {
				return err
			}
			return g.Printer.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) { p.Printf("%s", crdpb.LimitServerConfig) }})
		},
	})
	return c
}
