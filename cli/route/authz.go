package route

import (
	"context"
	"encoding/json"
	"net/netip"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/clientname"
)

func newAuthz(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "authz", Short: "Check and suggest authorization policies", Example: "  isthmus --context west authz check --from shop/storefront --to reviews.shop:8080/"}
	c.AddCommand(newAuthzCheck(g), newPolicySuggest(g))
	return c
}

// authzDoc is the answer of authz check in JSON; null is what no object says.
type authzDoc struct {
	Allowed  bool    `json:"allowed"`
	Rule     *string `json:"rule"`
	Path     string  `json:"path"`
	Reason   string  `json:"reason"`
	File     *string `json:"file"`
	Line     *int32  `json:"line"`
	Caller   *string `json:"caller"` // null: without an identity
	Workload string  `json:"workload"`
	Port     uint32  `json:"port"`
	// DryRun is the verdict of the dry-run policies alone; absent if the workload has none.
	DryRun *dryRunDoc `json:"dryRun,omitempty"`
}

type dryRunDoc struct {
	Allowed *bool   `json:"allowed"` // null: it cannot be decided
	Rule    *string `json:"rule"`
	Path    string  `json:"path"`
	Reason  string  `json:"reason"`
}

func newAuthzCheck(g *command.Globals) *cobra.Command {
	var from, to, method, ip, claims string
	var headers []string
	c := &cobra.Command{
		Use:   "check --from CLIENT --to WORKLOAD[.NS][:PORT][/PATH]",
		Short: "Show whether a request is allowed, and which policy decides",
		Long: `Checks whether a workload in this cluster would accept a request, by the export's list of clusters
and the authorization policies. No request is sent.

If CLIENT or WORKLOAD names several pods, the first is used. A client without a pod in this cluster
is named by its service account, and - is a plaintext client. With --from outside or an IP address,
the request comes to an ingress gateway, and --to is HOST[:PORT][/PATH].

Dry-run policies get a verdict of their own. The exit code follows the enforced policies: 0 if the
request is allowed and 77 if it is denied.`,
		Example: `  isthmus --context west authz check --from shop/storefront --to reviews.shop:8080/
  isthmus --context west authz check --from shop/caller@east --to reviews.shop:8080/admin --method DELETE`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			client, err := command.ParseClient(from, g.NamespaceOrDefault())
			if err != nil {
				return err
			}
			request, err := authorizeRequest(g, client, to, ip, headers)
			if err != nil {
				return err
			}
			if request.Method, request.Claims = method, claims; claims != "" && json.Unmarshal([]byte(claims), &map[string]any{}) != nil {
				return exit.Usagef("--claims %q is not a JSON object", claims)
			}
			refused := false
			err = command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				if client.Kind == clientname.InMesh {
					if request.Namespace, request.Account, err = command.ClientIdentity(ctx, cp, client); err != nil {
						return err
					}
				}
				response, err := cp.Mesh.Authorize(ctx, request)
				if err != nil {
					return err
				}
				refused = !response.GetAllowed()
				doc := docOfRuling(response)
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{verb(doc)}, Text: func(p *terminal.Printer) { printRuling(p, doc, from) }})
			})
			if err == nil && refused {
				return exit.Silently(exit.NotAllowed)
			}
			return err
		},
	}
	flags := c.Flags()
	flags.StringVar(&from, "from", "", command.ClientUsage)
	flags.StringVar(&to, "to", "", "destination: WORKLOAD[.NAMESPACE][:PORT][/PATH]")
	flags.StringVar(&method, "method", "GET", "HTTP method")
	flags.StringArrayVar(&headers, "header", nil, "request header, NAME=VALUE; repeatable")
	flags.StringVar(&ip, "ip", "", "client IP address, for policies that match on it")
	flags.StringVar(&claims, "claims", "", `claims of a JWT that is assumed valid, as JSON: {"iss": "…", "sub": "…"}`)
	command.Must(c.MarkFlagRequired("from"))
	command.Must(c.MarkFlagRequired("to"))
	return c
}

// authorizeRequest reads the flags.
func authorizeRequest(
	g *command.Globals, client clientname.Client, to, ip string, headers []string,
) (*adminpb.AuthorizeRequest, error) {
	target, err := explainRequest(g, "-", to, headers, nil)
	if err != nil {
		return nil, err
	}
	request := &adminpb.AuthorizeRequest{
		Address: ip, Workload: target.GetHost(), WorkloadNamespace: target.GetNamespace(), Port: target.GetPort(), Path: target.GetPath(), Headers: target.GetHeaders(),
	}
	if _, err := netip.ParseAddr(ip); ip != "" && err != nil {
		return nil, exit.Usagef("--ip %q is not an IP address", ip)
	}
	if client.Address.IsValid() {
		request.Address = client.Address.String()
	}
	request.Outside, request.Cluster = client.Kind == clientname.External, string(client.Cluster)
	return request, nil
}

func docOfRuling(r *adminpb.AuthorizeResponse) authzDoc {
	doc := authzDoc{Allowed: r.GetAllowed(), Rule: terminal.Optional(r.GetObject()), Path: r.GetPath(), Reason: r.GetReason(), File: terminal.Optional(r.GetFile()),
		Caller: terminal.Optional(r.GetCaller()), Workload: r.GetWorkload(), Port: r.GetPort()}
	if line := r.GetLine(); line > 0 {
		doc.Line = &line
	}
	if dry := r.GetDryRun(); dry != nil {
		doc.DryRun = &dryRunDoc{Rule: terminal.Optional(dry.GetObject()), Path: dry.GetPath(), Reason: dry.GetReason()}
		if dry.GetWorkload() != "" {
			doc.DryRun.Allowed = new(dry.GetAllowed())
		}
	}
	return doc
}

func verb(doc authzDoc) string {
	if doc.Allowed {
		return "allowed"
	}
	return "denied"
}

func printRuling(p *terminal.Printer, doc authzDoc, from string) {
	color, caller := terminal.Green, from
	if from == "-" {
		caller = "plaintext"
	}
	if !doc.Allowed {
		color = terminal.Red
	}
	if doc.Caller != nil {
		caller = *doc.Caller
	}
	p.Printf("%s -> %s:%d: %s\n", terminal.Clean(caller), terminal.Clean(doc.Workload), doc.Port, p.Paint(color, verb(doc)))
	p.Printf("  %s\n", terminal.Clean(doc.Reason))
	if doc.Rule != nil {
		p.Printf("  by %s\n", terminal.Clean(originOf(explainStepDoc{Object: doc.Rule, Path: terminal.Optional(doc.Path), File: doc.File, Line: doc.Line})))
	}
	if doc.DryRun != nil {
		printDryRun(p, doc.DryRun)
	}
}

func printDryRun(p *terminal.Printer, doc *dryRunDoc) {
	verdict := "unknown"
	if doc.Allowed != nil && *doc.Allowed {
		verdict = p.Paint(terminal.Green, "would be allowed")
	} else if doc.Allowed != nil {
		verdict = p.Paint(terminal.Yellow, "would be denied")
	}
	p.Printf("dry run: %s\n  %s\n", verdict, terminal.Clean(doc.Reason))
	if doc.Rule != nil {
		p.Printf("  by %s\n", terminal.Clean(originOf(explainStepDoc{Object: doc.Rule, Path: terminal.Optional(doc.Path)})))
	}
}
