package workloadcmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/machinestatus"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/output"
)

func newList(g *cli.Globals) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List this machine's workloads and their state",
		Long: `Lists the sidecars of 'isthmus workload add', and the other proxies that this machine has registered.
Run it as root. For the workloads of a whole cluster, use 'isthmus proxy status'.`,
		Example: "  sudo isthmus workload list", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			status, err := machinestatus.Read(c.Context(), g)
			if err != nil {
				return err
			}
			for _, e := range status.Enrollments {
				if e.Err != nil {
					g.Printer.Progressf("isthmus: warning: enrollment %s: %v", e.Name, e.Err)
				}
			}
			doc, names := output.NewList("WorkloadList", []machinestatus.Workload{}), []string{}
			for _, w := range status.Workloads {
				if g.Namespace == "" || g.Namespace == w.Namespace {
					doc.Items, names = append(doc.Items, w), append(names, "workload/"+w.Name)
				}
			}
			return g.Printer.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) {
				grid := output.NewGrid("NAME", "NAMESPACE", "SERVICE", "PORTS", "STATE")
				for _, w := range doc.Items {
					ports := strings.ReplaceAll(strings.Trim(fmt.Sprint(w.Ports), "[]"), " ", ",")
					grid.Row(w.Name, w.Namespace, cmp.Or(w.Service, "-"), cmp.Or(ports, "-"), w.State)
				}
				grid.Print(p, "no workloads on this machine")
			}})
		},
	}
}
