// Package admin implements `isthmus admin`: the credentials with which the CLI reaches a control plane on another machine.
package admin

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals) []*cobra.Command {
	credential := &cobra.Command{Use: "credential", Short: "Create, list and revoke credentials for remote administration", Example: "  isthmus admin credential list"}
	credential.AddCommand(newCreate(g), newList(g), newRevoke(g))
	c := &cobra.Command{Use: "admin", Short: "Manage remote access to a control plane on a plain machine", Example: "  isthmus admin credential create alice --out alice.json"}
	c.AddCommand(credential)
	return []*cobra.Command{c}
}

// withCredentials calls fn with a connection to the selected control plane, for at most --timeout.
func withCredentials(ctx context.Context, g *command.Globals, fn func(context.Context, adminrpc.AdminCredentialsClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return fn(ctx, adminrpc.NewAdminCredentialsClient(conn))
}

// credentialDoc is an item of `admin credential list`.
type credentialDoc struct {
	Name      string    `json:"name"`
	Serial    string    `json:"serial"`
	ReadOnly  bool      `json:"readOnly"`
	Created   time.Time `json:"created"`
	CreatedBy string    `json:"createdBy"`
	Expires   time.Time `json:"expires"`
}

func docOf(c *adminpb.AdminCredential) credentialDoc {
	return credentialDoc{c.GetName(), c.GetSerial(), c.GetReadOnly(), time.Unix(c.GetCreatedUnix(), 0).UTC(), c.GetCreatedBy(), time.Unix(c.GetExpiresUnix(), 0).UTC()}
}

func (d credentialDoc) access() string {
	if d.ReadOnly {
		return "read-only"
	}
	return "full"
}

func newList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List valid admin credentials",
		Example: "  isthmus admin credential list",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return withCredentials(c.Context(), g, func(ctx context.Context, cp adminrpc.AdminCredentialsClient) error {
				r, err := cp.ListAdminCredentials(ctx, &adminpb.ListAdminCredentialsRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("AdminCredentialList", terminal.Map(r.GetCredentials(), docOf))
				names := terminal.Map(doc.Items, func(d credentialDoc) string { return "credential/" + d.Name })
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("NAME", "ACCESS", "EXPIRES", "CREATED BY", "SERIAL")
					for _, d := range doc.Items {
						grid.Row(d.Name, d.access(), d.Expires.Format(time.RFC3339), d.CreatedBy, d.Serial)
					}
					grid.Print(p, "no admin credentials")
				}})
			})
		},
	}
}

func newRevoke(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke admin credentials and close their connections",
		Long: `Revokes all credentials with this name and closes their connections. To revoke only one of them,
pass its serial number. Admin and observer credentials that were created with a revoked one are
revoked too, and so are their open join and enrollment tokens.`,
		Example: "  isthmus admin credential revoke alice",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return withCredentials(c.Context(), g, func(ctx context.Context, cp adminrpc.AdminCredentialsClient) error {
				r, err := cp.RevokeAdminCredential(ctx, &adminpb.RevokeAdminCredentialRequest{Name: args[0]})
				if err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{
					Doc: map[string]any{"name": args[0], "revoked": r.GetRevoked()}, Names: []string{"credential/" + args[0]},
					Text: func(p *terminal.Printer) { p.Printf("revoked %s (credentials: %d)\n", args[0], r.GetRevoked()) },
				})
			})
		},
	}
}
