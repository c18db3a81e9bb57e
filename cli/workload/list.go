package workload

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/machine"
	"isthmus.dev/isthmus/internal/terminal"
)

func newList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List this machine's workloads and their state",
		Long: `Lists the sidecars of 'isthmus workload add', and the other proxies that this machine has registered.
Run it as root. For the workloads of a whole cluster, use 'isthmus proxy status'.`,
		Example: "  sudo isthmus workload list", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			status, err := machine.ReadStatus(c.Context(), g)
			if err != nil {
				return err
			}
			for _, e := range status.Enrollments {
				if e.Err != nil {
					g.Printer.Progressf("isthmus: warning: enrollment %s: %v", e.Name, e.Err)
				}
			}
			doc, names := terminal.NewList("WorkloadList", []machine.Workload{}), []string{}
			for _, w := range status.Workloads {
				if g.Namespace == "" || g.Namespace == w.Namespace {
					doc.Items, names = append(doc.Items, w), append(names, "workload/"+w.Name)
				}
			}
			return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
				grid := terminal.NewGrid("NAME", "NAMESPACE", "SERVICE", "PORTS", "STATE")
				for _, w := range doc.Items {
					ports := strings.ReplaceAll(strings.Trim(fmt.Sprint(w.Ports), "[]"), " ", ",")
					grid.Row(w.Name, w.Namespace, cmp.Or(w.Service, "-"), cmp.Or(ports, "-"), w.State)
				}
				grid.Print(p, "no workloads on this machine")
			}})
		},
	}
}
