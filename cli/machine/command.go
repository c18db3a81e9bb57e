// Package machine implements `isthmus machine`: enrollment tokens and the list of machines at the control plane, and enrolling
// and leaving on a machine.
package machine

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// Command is `isthmus machine`.
func Command(g *command.Globals) *cobra.Command {
	c := &cobra.Command{
		Use: "machine", Short: "Enroll, list and revoke machines outside Kubernetes",
		Example: "  isthmus machine token create -n shop --service-account web | ssh web-1 sudo isthmus machine enroll --token -",
	}
	c.AddCommand(newToken(g), newList(g), newRevoke(g))
	c.AddCommand(onMachine(g)...)
	return c
}

// with calls the control plane's Machines service.
func with(c *cobra.Command, g *command.Globals, call func(context.Context, adminrpc.MachinesClient) error) error {
	ctx, cancel := context.WithTimeout(c.Context(), g.Timeout)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return call(ctx, adminrpc.NewMachinesClient(conn))
}

// grantDoc is the identity of a token or a machine in JSON.
type grantDoc struct {
	Role           string `json:"role"`
	Namespace      string `json:"namespace"`
	ServiceAccount string `json:"serviceAccount"`
	Group          string `json:"group,omitempty"`
}

func grantOf(g *adminpb.MachineGrant) grantDoc {
	return grantDoc{Role: g.GetRole(), Namespace: g.GetNamespace(), ServiceAccount: g.GetServiceAccount(), Group: g.GetGroup()}
}

type machineDoc struct {
	Name string `json:"name"`
	grantDoc
	Address   string        `json:"address"`
	Enrolled  time.Time     `json:"enrolled"`
	Workloads []workloadDoc `json:"workloads"`
	// ExpireAfterSeconds is how long the machine may be disconnected; absent if it never expires.
	ExpireAfterSeconds int64 `json:"expireAfterSeconds,omitempty"`
	// Copies are the addresses of copies that were rejected recently.
	Copies []string `json:"copies,omitempty"`
}

type workloadDoc struct {
	Name      string `json:"name"`
	Connected bool   `json:"connected"`
}

func (m machineDoc) workloads() string {
	var names []string
	for _, w := range m.Workloads {
		if !w.Connected {
			w.Name += " (disconnected)"
		}
		names = append(names, w.Name)
	}
	if len(names) == 0 {
		return "-"
	}
	return strings.Join(names, ", ")
}

// withMachines gets the machines of the selected cluster. An enrolled machine that selects none sees only itself.
func withMachines(c *cobra.Command, g *command.Globals, use func([]*adminpb.Machine) error) error {
	if !HasStatus(g) {
		return with(c, g, func(ctx context.Context, machines adminrpc.MachinesClient) error {
			response, err := machines.ListMachines(ctx, &adminpb.ListMachinesRequest{})
			if err != nil {
				return err
			}
			return use(response.GetMachines())
		})
	}
	own, err := ReadStatus(c.Context(), g)
	if err != nil {
		return err
	}
	var machines []*adminpb.Machine
	for _, e := range own.Enrollments {
		if e.Err != nil {
			return e.Err
		}
		machines = append(machines, e.Machine)
	}
	g.Printer.Progressf("no cluster selected, so only this machine is listed")
	return use(machines)
}

func newList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the enrolled machines and their workloads", Example: "  isthmus machine list", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return withMachines(c, g, func(machines []*adminpb.Machine) error {
				doc, names := terminal.NewList("MachineList", []machineDoc{}), []string{}
				for _, m := range machines {
					if g.Namespace != "" && g.Namespace != m.GetGrant().GetNamespace() {
						continue
					}
					item := machineDoc{Name: m.GetName(), grantDoc: grantOf(m.GetGrant()), Address: m.GetAddress(), Enrolled: time.Unix(m.GetEnrolledUnix(), 0).UTC(), Workloads: []workloadDoc{}}
					item.ExpireAfterSeconds, item.Copies = m.GetExpireAfterSeconds(), m.GetCopies()
					for _, w := range m.GetWorkloads() {
						item.Workloads = append(item.Workloads, workloadDoc{Name: w.GetName(), Connected: w.GetConnected()})
					}
					doc.Items, names = append(doc.Items, item), append(names, "machine/"+item.Name)
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("NAME", "ROLE", "NAMESPACE", "SERVICE ACCOUNT", "ADDRESS", "WORKLOADS")
					for _, m := range doc.Items {
						if len(m.Copies) > 0 {
							m.Address += " (copy at " + strings.Join(m.Copies, ", ") + ")"
						}
						grid.Row(m.Name, m.Role, m.Namespace, m.ServiceAccount, m.Address, m.workloads())
					}
					grid.Print(p, "no machines")
				}})
			})
		},
	}
}

type revokedDoc struct {
	Name               string     `json:"name"`
	Workloads          []string   `json:"workloads"`
	CertificatesExpire *time.Time `json:"certificatesExpire"`
	OpenToken          string     `json:"openToken,omitempty"`
}

func newRevoke(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "revoke NAME", Short: "Revoke a machine and remove its workloads",
		Long: `Revokes a machine's enrollment and removes its workloads from their services. Its proxies get no more
configuration and no new certificates.

Their certificates stay valid for up to 12 hours. To deny them at once, apply a DENY
AuthorizationPolicy for the machine's service account.

A reusable token that the machine enrolled with no longer accepts its name. It still accepts other
names, so revoke the token too if the machine is compromised.`,
		Example: "  isthmus machine revoke web-1", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return with(c, g, func(ctx context.Context, machines adminrpc.MachinesClient) error {
				response, err := machines.RevokeMachine(ctx, &adminpb.RevokeMachineRequest{Name: args[0]})
				if err != nil {
					return err
				}
				doc := revokedDoc{Name: args[0], Workloads: terminal.OrEmpty(response.GetWorkloads()), OpenToken: response.GetOpenToken()}
				if at := response.GetCertificatesExpireUnix(); at > 0 {
					doc.CertificatesExpire = new(time.Unix(at, 0).UTC())
				}
				if doc.OpenToken != "" {
					g.Printer.Progressf("warning: the reusable token of %s still enrolls machines under other names; "+
						"if the machine is compromised, run: isthmus machine token revoke %s", doc.Name, doc.OpenToken)
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"machine/" + doc.Name}, Text: func(p *terminal.Printer) {
					p.Printf("machine %s revoked, %s removed\n", doc.Name, terminal.Count(len(doc.Workloads), "workload"))
					if doc.CertificatesExpire != nil {
						p.Progressf("their certificates stay valid until %s", doc.CertificatesExpire.Format(time.RFC3339))
					}
				}})
			})
		},
	}
}
