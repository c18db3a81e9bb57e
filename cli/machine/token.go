package machine

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/proxy/machine"
)

func newToken(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "token", Short: "Create, list and revoke enrollment tokens", Example: "  isthmus machine token create -n shop --service-account web"}
	c.AddCommand(newTokenCreate(g), newTokenList(g), newTokenRevoke(g))
	return c
}

type tokenDoc struct {
	ID string `json:"id"`
	grantDoc
	Expires time.Time `json:"expires"`
	State   string    `json:"state"`
	Machine string    `json:"machine,omitempty"`
	// MaxMachines and Machines are the limit and the enrolled machines of a reusable token.
	MaxMachines uint32 `json:"maxMachines,omitempty"`
	Machines    uint32 `json:"machines,omitempty"`
	// Only token create shows these.
	Token        string `json:"token,omitempty"`
	ControlPlane string `json:"controlPlane,omitempty"`
}

func newTokenCreate(g *command.Globals) *cobra.Command {
	request := &adminpb.CreateMachineTokenRequest{Grant: &adminpb.MachineGrant{}}
	var ttl, expireAfter time.Duration
	c := &cobra.Command{
		Use: "create", Short: "Create an enrollment token for a machine or an autoscaling group",
		Long: `Creates a token with which one machine can enroll. The machine can then run proxies only with the
token's role, namespace and service account. The token works once; treat it as a password.

With --max-machines, the token is reusable, for an autoscaling group: that many machines can be enrolled
with it at a time. Each is removed with its workloads once it has been disconnected for --expire-after.

With --group, a WorkloadGroup determines the service account and the labels of the machine's
workloads. Without it, the machine chooses its labels, so it can join any Service of the namespace.`,
		Example: `  isthmus machine token create -n shop --service-account web
  isthmus --context east machine token create -n shop --group postgres
  isthmus machine token create -n shop --group web --max-machines 50 --ttl 720h
  isthmus machine token create --role ingress`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request.Grant.Namespace, request.TtlSeconds = g.Namespace, int64(ttl/time.Second)
			request.ExpireAfterSeconds = int64(expireAfter / time.Second)
			if c.Flags().Changed("expire-after") && request.ExpireAfterSeconds <= 0 {
				return exit.Usagef("--expire-after must be at least 1m")
			}
			return with(c, g, func(ctx context.Context, machines adminrpc.MachinesClient) error {
				response, err := machines.CreateMachineToken(ctx, request)
				if err != nil {
					return err
				}
				kind := "single-use token"
				if request.MaxMachines > 0 {
					kind = "reusable token"
				}
				t := response.GetToken()
				doc := tokenDoc{ID: t.GetId(), grantDoc: grantOf(t.GetGrant()), Expires: time.Unix(response.GetExpiresUnix(), 0).UTC(), State: "open", ControlPlane: t.GetControlPlane()}
				doc.MaxMachines = request.MaxMachines
				if doc.Token, err = machine.FormatToken(t); err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{doc.Token}, Text: func(p *terminal.Printer) {
					p.Printf("%s\n", doc.Token)
					p.Progressf("%s for role %s as %s/%s, valid until %s; on a machine that can reach %s, run: sudo isthmus machine enroll --token -",
						kind, doc.Role, doc.Namespace, doc.ServiceAccount, doc.Expires.Format(time.RFC3339), doc.ControlPlane)
				}})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&request.Grant.Role, "role", "sidecar", "what the machine may run: sidecar, gateway (east-west), ingress or egress")
	f.StringVar(&request.Grant.ServiceAccount, "service-account", "", "service account in the proxies' SPIFFE ID (default: the WorkloadGroup's, else default, gateway, ingress or egress)")
	f.StringVar(&request.Grant.Group, "group", "", "WorkloadGroup that describes the machine's workloads")
	f.StringVar(&request.ControlPlane, "control-plane", "", "HOST:PORT at which the machine reaches the control plane's port for proxies; for replicas, a DNS name for all of them or a comma-separated list (default: the control plane's own address)")
	f.DurationVar(&ttl, "ttl", 15*time.Minute, "lifetime of the token, at most 24h, or 2160h (90 days) with --max-machines")
	f.Uint32Var(&request.MaxMachines, "max-machines", 0, "make the token reusable, by this many machines at a time")
	f.DurationVar(&expireAfter, "expire-after", 0, "with --max-machines, remove a machine that has been disconnected for this long, 1m to 720h (default 1h)")
	return c
}

func newTokenList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List enrollment tokens, without their secrets", Example: "  isthmus machine token list", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return with(c, g, func(ctx context.Context, machines adminrpc.MachinesClient) error {
				response, err := machines.ListMachineTokens(ctx, &adminpb.ListMachineTokensRequest{})
				if err != nil {
					return err
				}
				doc, names := terminal.NewList("MachineTokenList", []tokenDoc{}), []string{}
				for _, t := range response.GetTokens() {
					item := tokenDoc{ID: t.GetId(), grantDoc: grantOf(t.GetGrant()), Expires: time.Unix(t.GetExpiresUnix(), 0).UTC(), State: t.GetState(), Machine: t.GetMachine()}
					if item.MaxMachines = t.GetMaxMachines(); item.MaxMachines > 0 {
						item.Machines = t.GetMachines()
					}
					doc.Items, names = append(doc.Items, item), append(names, "token/"+item.ID)
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("ID", "ROLE", "NAMESPACE", "SERVICE ACCOUNT", "STATE", "EXPIRES", "MACHINE")
					for _, t := range doc.Items {
						if t.MaxMachines > 0 {
							t.Machine = fmt.Sprintf("%d of %d", t.Machines, t.MaxMachines)
						}
						grid.Row(t.ID, t.Role, t.Namespace, t.ServiceAccount, t.State, t.Expires.Format(time.RFC3339), t.Machine)
					}
					grid.Print(p, "no tokens")
				}})
			})
		},
	}
}

func newTokenRevoke(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID", Short: "Revoke an unused or reusable enrollment token", Example: "  isthmus machine token revoke 3f9a1c07b2d4", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return with(c, g, func(ctx context.Context, machines adminrpc.MachinesClient) error {
				if _, err := machines.RevokeMachineToken(ctx, &adminpb.RevokeMachineTokenRequest{Id: args[0]}); err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{Doc: map[string]string{"id": args[0], "state": "revoked"}, Names: []string{"token/" + args[0]}, Text: func(p *terminal.Printer) {
					p.Printf("token %s revoked\n", args[0])
				}})
			})
		},
	}
}
