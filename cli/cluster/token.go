package cluster

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/mesh"
)

func newToken(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "token", Short: "Create, list and revoke join tokens", Example: "  isthmus --context east cluster token create west --namespaces shop"}
	c.AddCommand(newTokenCreate(g), newTokenList(g), newTokenRevoke(g))
	return c
}

// tokenDoc is what token create prints with -o json.
type tokenDoc struct {
	Token      string    `json:"token"`
	Cluster    string    `json:"cluster"`
	Expires    time.Time `json:"expires"`
	Namespaces []string  `json:"namespaces"`
	Region     string    `json:"region,omitempty"`
}

func newTokenCreate(g *command.Globals) *cobra.Command {
	var namespaces, via []string
	var ttl time.Duration
	var rejoin, rotate bool
	var region string
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a single-use join token for a cluster",
		Long: `Prints a single-use join token, which sets the joining cluster's name and the namespaces that it may
export from. Run this command on the authority cluster, and treat the token as a password.

--via is for a cluster that accepts no inbound connections. The token reserves a port for it at
each hub, so it can export services without a load balancer.

--rejoin creates a token for an existing member that has lost its state, or whose certificate is no
longer accepted. The member keeps its name and namespaces, and gets a new CA key. If it has lost its
state, the authority cluster then rotates the root CA, so that proxies reject the previous key. If
the member's keys may be compromised, evict the member instead.`,
		Example: `  isthmus --context east cluster token create west --namespaces shop
  isthmus --context east cluster token create shop-17 --namespaces shop --via east
  isthmus --context east cluster token create west --rejoin | isthmus --context west cluster join --token -`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := mesh.ClusterName(args[0]).Validate(); err != nil {
				return hint.Code(err, exit.CodeUsage)
			}
			if ttl < time.Second || ttl%time.Second != 0 {
				return exit.Usagef("--ttl %v must be a whole number of seconds, at least 1", ttl)
			}
			if rejoin && len(namespaces) > 0 {
				return exit.Usagef("--namespaces cannot be used with --rejoin: a member keeps its namespaces; change them with 'isthmus cluster grant'")
			}
			if rotate && !rejoin {
				return exit.Usagef("--rotate requires --rejoin")
			}
			request := &adminpb.CreateTokenRequest{Cluster: args[0], Namespaces: namespaces, TtlSeconds: int64(ttl / time.Second), Rejoin: rejoin, Rotate: rotate, Region: region, Via: via}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Federation.CreateToken(ctx, request)
				if err != nil {
					return err
				}
				doc := tokenDoc{response.GetToken(), response.GetCluster(), time.Unix(response.GetExpiresUnix(), 0).UTC(), terminal.OrEmpty(namespaces), region}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{doc.Token}, Text: func(p *terminal.Printer) {
					p.Printf("%s\n", doc.Token)
					p.Progressf("single-use token for cluster %s, valid until %s; run there: isthmus cluster join --token TOKEN", doc.Cluster, doc.Expires.Format(time.RFC3339))
					if len(namespaces) == 0 && !rejoin {
						p.Progressf("without --namespaces the cluster can call services but not export any; to allow it later: isthmus cluster grant %s NAMESPACE", doc.Cluster)
					}
				}})
			})
		},
	}
	c.Flags().StringSliceVar(&namespaces, "namespaces", nil, "comma-separated namespaces the cluster may export from; * means all (default: none)")
	c.Flags().StringVar(&region, "region", "", "the only region in which the cluster may join (default: the cluster chooses)")
	c.Flags().StringSliceVar(&via, "via", nil, "comma-separated hubs through which other clusters reach the cluster (default: it has its own address)")
	c.Flags().DurationVar(&ttl, "ttl", 15*time.Minute, "lifetime of the token")
	c.Flags().BoolVar(&rejoin, "rejoin", false, "create the token for an existing member that has lost its state or can no longer renew its certificate")
	c.Flags().BoolVar(&rotate, "rotate", false, "with --rejoin, rotate the root CA when the token is used, so that proxies reject the member's previous key")
	c.Flags().Lookup("rotate").Hidden = true
	return c
}

// tokenInfoDoc is one token of token list in JSON; the token itself is never shown again.
type tokenInfoDoc struct {
	ID         string    `json:"id"`
	Cluster    string    `json:"cluster"`
	Namespaces []string  `json:"namespaces"`
	Expires    time.Time `json:"expires"`
	State      string    `json:"state"` // open, used, expired, revoked
	Region     string    `json:"region,omitempty"`
}

func newTokenList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List join tokens, without their secrets",
		Example: "  isthmus --context east cluster token list",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Federation.ListTokens(ctx, &adminpb.ListTokensRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("TokenList", []tokenInfoDoc{})
				var names []string
				for _, t := range response.GetTokens() {
					doc.Items = append(doc.Items, tokenInfoDoc{t.GetId(), t.GetCluster(), terminal.OrEmpty(t.GetNamespaces()), time.Unix(t.GetExpiresUnix(), 0).UTC(), t.GetState(), t.GetRegion()})
					names = append(names, "token/"+t.GetId())
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("ID", "CLUSTER", "NAMESPACES", "STATE", "EXPIRES")
					for _, t := range doc.Items {
						grid.Row(t.ID, t.Cluster, strings.Join(t.Namespaces, ","), t.State, t.Expires.Format(time.RFC3339))
					}
					grid.Print(p, "no tokens")
				}})
			})
		},
	}
}

func newTokenRevoke(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "revoke ID|CLUSTER",
		Short:   "Revoke an unused join token by ID, or all tokens for a cluster",
		Example: "  isthmus --context east cluster token revoke west",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Federation.RevokeToken(ctx, &adminpb.RevokeTokenRequest{Id: args[0]})
				if err != nil {
					return err
				}
				doc := map[string]any{"id": args[0], "revoked": response.GetRevoked()}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"token/" + args[0]}, Text: func(p *terminal.Printer) {
					p.Printf("revoked %s\n", terminal.Count(int(response.GetRevoked()), "token"))
				}})
			})
		},
	}
}

// joinToken returns the token of --token, or of standard input for "-".
func joinToken(g *command.Globals, flag string) (string, error) {
	if flag == "-" {
		return g.ReadToken("token", "-")
	}
	token, err := textfile.Token([]byte(flag))
	if err != nil {
		return "", exit.Usagef("--token: %v", err)
	}
	return token, nil
}
