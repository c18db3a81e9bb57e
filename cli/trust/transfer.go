package trust

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// transferPatience is how long transfer waits unless --timeout is set.
const transferPatience = time.Minute

// transferDoc is what trust authority transfer prints in JSON.
type transferDoc struct {
	From      string `json:"from"`
	Authority string `json:"authority"`
	Term      uint64 `json:"term"`
	Seq       uint64 `json:"seq"`
	// RevokedTokens names the clusters whose join tokens were unused.
	RevokedTokens []string `json:"revokedTokens"`
	// Pending are the members that have not reported the new term.
	Pending []string `json:"pending"`
}

func newAuthorityTransfer(g *command.Globals) *cobra.Command {
	var yes, cancel bool
	c := &cobra.Command{
		Use:   "transfer NAME",
		Short: "Make another member the authority while both clusters run",
		Long: `Run this on the authority cluster. It sends the root CA keys to the member NAME, and destroys its own
copy once NAME has signed with them. This cluster is then an ordinary member, and can leave.

Traffic is not affected. Namespace grants, the recovery passphrase and backups of the root CA keys
stay valid. Unused join tokens are revoked. A root CA rotation must end first.

If either control plane stops during the transfer, this cluster signs nothing until both run again.
Exactly one of them is the authority then, and you can repeat the command. If NAME is lost for good,
--cancel keeps the role here and discards any change that NAME made as the authority.`,
		Example: "  isthmus --context east trust authority transfer west",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			send := func(dryRun bool) (*adminrpc.TransferAuthorityResponse, error) {
				request := &adminrpc.TransferAuthorityRequest{Cluster: args[0], DryRun: dryRun, Cancel: cancel}
				return sendTransfer(c.Context(), g, request, g.Patience(c, transferPatience))
			}
			preview, err := send(true)
			if err != nil {
				return err
			}
			if err := confirmTransfer(c.Context(), g, preview, args[0], cancel, yes); err != nil {
				return err
			}
			r, err := send(false)
			if err != nil {
				return err
			}
			doc := transferDoc{r.GetFrom(), r.GetAuthority(), r.GetTerm(), r.GetSeq(), terminal.OrEmpty(r.GetTokens()),
				terminal.OrEmpty(r.GetPending())}
			return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Authority}, Text: doc.print})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	c.Flags().BoolVar(&cancel, "cancel", false, "end an interrupted transfer to NAME without its response")
	return c
}

func sendTransfer(ctx context.Context, g *command.Globals, request *adminrpc.TransferAuthorityRequest,
	patience time.Duration) (*adminrpc.TransferAuthorityResponse, error) {
	conn, err := g.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // nothing is in flight
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	response, err := adminrpc.NewTransferClient(conn).TransferAuthority(ctx, request)
	switch {
	case status.Code(err) == codes.Unavailable && !request.GetDryRun():
		return nil, hint.Wrap(err, "the transfer may be complete; repeat the command when the control plane runs again")
	}
	return response, err
}

// confirmTransfer shows what the command affects, and asks.
func confirmTransfer(ctx context.Context, g *command.Globals, preview *adminrpc.TransferAuthorityResponse,
	to string, cancel, yes bool) error {
	if preview.GetAuthority() == to {
		return nil // the command is repeated, and changes nothing
	}
	action := "transfer the authority to cluster " + to
	if cancel {
		action = "cancel the transfer to cluster " + to
		g.Printer.Progressf("if %s has become the authority, every change that it made since is discarded, evictions included", to)
	}
	if names := preview.GetDisconnected(); len(names) > 0 {
		g.Printer.Progressf("not connected to %s: %s; a member needs the authority to renew its intermediate CA", to, joinNames(names))
	}
	if names := preview.GetTokens(); len(names) > 0 {
		g.Printer.Progressf("the transfer revokes the unused join tokens for %s", joinNames(names))
	}
	switch {
	case yes:
		return nil
	case !terminal.IsTerminal(g.In):
		err := fmt.Errorf("%s: confirmation is required, but stdin is not a terminal", action)
		return hint.Wrap(hint.Code(err, exit.CodeNotAllowed), "nothing was changed; pass --yes to confirm")
	}
	return g.Confirm(ctx, action+"?")
}

func (d transferDoc) print(p *terminal.Printer) {
	p.Printf("cluster %s is the authority, at document %d.%d\n", terminal.Clean(d.Authority), d.Term, d.Seq)
	if len(d.RevokedTokens) > 0 {
		p.Printf("create new join tokens there for: %s\n", joinNames(d.RevokedTokens))
	}
	if len(d.Pending) > 0 {
		p.Printf("not confirmed by: %s; they follow when they connect to any member\n", joinNames(d.Pending))
	}
}

func joinNames(names []string) string { return terminal.Clean(strings.Join(names, ", ")) }
