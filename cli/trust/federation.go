package trust

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

func newFederation(g *command.Globals) *cobra.Command {
	c := &cobra.Command{
		Use: "spiffe", Aliases: []string{"federation"}, Short: "Federate with external SPIFFE trust domains",
		Example: "  isthmus --context east spiffe link list",
	}
	c.AddCommand(newLink(g), newServeBundle(g))
	return c
}

// linkDoc is a link in JSON.
type linkDoc struct {
	Name        string `json:"name"`
	TrustDomain string `json:"trustDomain"`
	State       string `json:"state"` // proposed, linked, stale, refused
	Sequence    uint64 `json:"sequence"`
	Hash        string `json:"hash"`
	// RefreshedSecondsAgo is null until the endpoint has answered, and where another cluster asks it.
	RefreshedSecondsAgo *float64 `json:"refreshedSecondsAgo"`
	Endpoint            string   `json:"endpoint"`
	Profile             string   `json:"profile"`
	EndpointID          *string  `json:"endpointId"`
	Namespaces          []string `json:"namespaces"`
	Message             *string  `json:"message"`
	Hint                *string  `json:"hint"`
}

func linkDocOf(l *adminpb.Link) linkDoc {
	doc := linkDoc{
		Name: l.GetName(), TrustDomain: l.GetTrustDomain(), State: l.GetState(), Sequence: l.GetSequence(), Hash: l.GetHash(),
		Endpoint: l.GetEndpoint(), Profile: l.GetProfile(), EndpointID: terminal.Optional(l.GetEndpointId()), Namespaces: terminal.OrEmpty(l.GetNamespaces()),
		Message: terminal.Optional(l.GetMessage()), Hint: terminal.Optional(l.GetHint()),
	}
	if ago := l.GetRefreshedSecondsAgo(); ago >= 0 {
		doc.RefreshedSecondsAgo = &ago
	}
	return doc
}

func printLinks(p *terminal.Printer, links []linkDoc) {
	grid := terminal.NewGrid("LINK", "TRUST DOMAIN", "STATE", "NAMESPACES", "REFRESHED")
	for _, l := range links {
		color, refreshed := terminal.Yellow, "-"
		if l.State == "linked" {
			color = terminal.Green
		}
		if l.RefreshedSecondsAgo != nil {
			refreshed = fmt.Sprintf("%.0f s ago", *l.RefreshedSecondsAgo)
		}
		grid.Cells(terminal.Cell{Text: l.Name}, terminal.Cell{Text: l.TrustDomain}, terminal.Cell{Text: l.State, Color: color},
			terminal.Cell{Text: strings.Join(l.Namespaces, ",")}, terminal.Cell{Text: refreshed})
	}
	grid.Print(p, "no links")
	for _, l := range links {
		if l.Message != nil {
			p.Printf("\n%s\n", terminal.Clean(*l.Message))
		}
		if l.Hint != nil {
			p.Printf("  %s\n", terminal.Clean(*l.Hint))
		}
	}
}

func newLink(g *command.Globals) *cobra.Command {
	request := &adminpb.MakeLinkRequest{}
	var file string
	c := &cobra.Command{
		Use:   "link NAME",
		Short: "Allow workloads of an external SPIFFE trust domain to call services",
		Long: `Creates a trust-domain link to a SPIRE server or to a cluster of another federation. Its
workloads may call the services in --namespaces that are exported to all clusters, and those that
you export with --to NAME. Its root CAs are trusted only for its own identities.

Get the initial SPIFFE bundle (--bundle) from the operator of that trust domain. The authority
cluster then polls the bundle endpoint for new roots. Until the endpoint responds, the link is
"proposed" and its roots are not trusted.

The linked trust domain must also trust this federation. 'isthmus trust bundle' prints this
cluster's bundle, and 'isthmus spiffe serve-bundle' publishes it.`,
		Example: `  isthmus --context east spiffe link partner --trust-domain partner.example.org --profile https_spiffe \
    --bundle-endpoint https://spire.partner.example.org:8443 --bundle partner.jwks --namespaces shop`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			request.Name = args[0]
			if err := mesh.ClusterName(request.Name).Validate(); err != nil {
				return exit.Usagef("%v", err)
			}
			if request.Profile != "https_spiffe" && request.Profile != "https_web" {
				return exit.Usagef("--profile %q is neither https_spiffe nor https_web", request.Profile)
			}
			var err error
			if request.Bundle, err = g.ReadMost(file, bundle.MaxBytes); err != nil {
				return fmt.Errorf("read the bundle: %w", err)
			}
			return printLink(c.Context(), g, func(ctx context.Context, cp command.Client) (*adminpb.Link, error) {
				return cp.Trust.MakeLink(ctx, request)
			}, nil)
		},
	}
	f := c.Flags()
	f.StringVar(&request.TrustDomain, "trust-domain", "", "name of the external trust domain")
	f.StringVar(&request.Endpoint, "bundle-endpoint", "", "HTTPS URL of the external trust domain's SPIFFE bundle endpoint")
	f.StringVar(&request.Profile, "profile", "", "bundle endpoint profile: https_spiffe or https_web")
	f.StringVar(&request.EndpointId, "endpoint-id", "", "SPIFFE ID of the endpoint, for https_spiffe (default: the ID of a SPIRE server)")
	f.StringVar(&file, "bundle", "", "file with the initial bundle, JWKS or PEM, - for stdin")
	f.StringSliceVar(&request.Namespaces, "namespaces", nil, "comma-separated namespaces whose exported services the linked trust domain may call; * means all")
	for _, name := range []string{"trust-domain", "bundle-endpoint", "profile", "bundle"} {
		command.Must(c.MarkFlagRequired(name))
	}
	c.AddCommand(newLinkList(g), newLinkAccept(g), newLinkRemove(g))
	return c
}

// printLink does something with a link and prints it, for people by text if that is not nil.
func printLink(ctx context.Context, g *command.Globals, do func(context.Context, command.Client) (*adminpb.Link, error), text func(*terminal.Printer, linkDoc)) error {
	return command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		l, err := do(ctx, cp)
		if err != nil {
			return err
		}
		doc := linkDocOf(l)
		return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"link/" + doc.Name}, Text: func(p *terminal.Printer) {
			if text == nil {
				printLinks(p, []linkDoc{doc})
			} else {
				text(p, doc)
			}
		}})
	})
}

func newLinkList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List trust-domain links and their status",
		Example: "  isthmus --context east spiffe link list",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.ListLinks(ctx, &adminpb.ListLinksRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("LinkList", terminal.Map(r.GetLinks(), linkDocOf))
				names := terminal.Map(doc.Items, func(l linkDoc) string { return "link/" + l.Name })
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printLinks(p, doc.Items) }})
			})
		},
	}
}

func newLinkAccept(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "accept NAME",
		Short: "Trust a link's unverified root CAs",
		Long: `Trusts the unknown root CAs that a link's bundle endpoint serves, or the initial bundle if the
endpoint has never responded. First confirm them with the operator of that trust domain.`,
		Example: "  isthmus --context east spiffe link accept partner",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return printLink(c.Context(), g, func(ctx context.Context, cp command.Client) (*adminpb.Link, error) {
				return cp.Trust.AcceptLink(ctx, &adminpb.AcceptLinkRequest{Name: args[0]})
			}, nil)
		},
	}
}

func newLinkRemove(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm"},
		Short:   "Remove a link and stop trusting its root CAs",
		Example: "  isthmus --context east spiffe link remove partner",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return printLink(c.Context(), g, func(ctx context.Context, cp command.Client) (*adminpb.Link, error) {
				return cp.Trust.RemoveLink(ctx, &adminpb.RemoveLinkRequest{Name: args[0]})
			}, func(p *terminal.Printer, l linkDoc) { p.Printf("link %s is removed\n", l.Name) })
		},
	}
}

// printServing says what others need for a link to this cluster.
func printServing(p *terminal.Printer, l linkDoc) {
	if l.Endpoint == "" {
		p.Printf("the bundle of %s is no longer published\n", l.TrustDomain)
		return
	}
	p.Printf("the bundle of %s is published at %s, profile %s\n", l.TrustDomain, strings.TrimPrefix(l.Endpoint, "https://"), l.Profile)
	if l.EndpointID != nil {
		p.Printf("endpoint ID: %s\n", *l.EndpointID)
	}
}

func newServeBundle(g *command.Globals) *cobra.Command {
	request := &adminpb.ServeBundleRequest{}
	var certificate, key string
	var off bool
	c := &cobra.Command{
		Use:   "serve-bundle --listen HOST:PORT",
		Short: "Publish this cluster's SPIFFE bundle endpoint",
		Long: `Makes the control plane serve this cluster's current root CAs as a SPIFFE bundle endpoint. The
endpoint also serves each other member's bundle, at the path /TRUST-DOMAIN. The setting survives
restarts, until you pass --off.

With https_spiffe, the endpoint presents its SPIFFE ID, which the command prints. Give the operator
of the external trust domain that ID and the initial bundle ('isthmus trust bundle'). With
https_web, the endpoint presents the certificate in --cert.`,
		Example: `  isthmus --context east spiffe serve-bundle --listen :8443
  isthmus --context east spiffe serve-bundle --listen :8443 --profile https_web --cert tls.crt --key tls.key`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case off == (request.Address != ""):
				return exit.Usagef("either --listen or --off is required")
			case request.Profile != "https_spiffe" && request.Profile != "https_web":
				return exit.Usagef("--profile %q is neither https_spiffe nor https_web", request.Profile)
			case !off && (request.Profile == "https_web") != (certificate != "" && key != ""):
				return exit.Usagef("--profile https_web requires both --cert and --key; other profiles accept neither")
			}
			if certificate != "" {
				var err, keyErr error
				request.Certificate, err = g.ReadMost(certificate, bundle.MaxBytes)
				request.Key, keyErr = g.ReadMost(key, bundle.MaxBytes)
				if err := errors.Join(err, keyErr); err != nil {
					return err
				}
			}
			return printLink(c.Context(), g, func(ctx context.Context, cp command.Client) (*adminpb.Link, error) {
				return cp.Trust.ServeBundle(ctx, request)
			}, printServing)
		},
	}
	f := c.Flags()
	f.StringVar(&request.Address, "listen", "", "HOST:PORT to listen on, or :PORT for all addresses")
	f.StringVar(&request.Profile, "profile", "https_spiffe", "bundle endpoint profile: https_spiffe or https_web")
	f.StringVar(&certificate, "cert", "", "PEM file with the certificate and intermediates, for https_web")
	f.StringVar(&key, "key", "", "PEM file with the private key, for https_web")
	f.BoolVar(&off, "off", false, "stop publishing the bundle")
	return c
}
