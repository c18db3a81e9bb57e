package observe

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// Viz returns `isthmus viz`, which has the commands of Linkerd's viz extension. It takes over dashboard, which must be a
// new instance of `isthmus dashboard`.
func Viz(g *command.Globals, dashboard *cobra.Command) *cobra.Command {
	dashboard.ResetCommands()
	dashboard.Short = "Serve the web dashboard and open it in a browser"
	dashboard.Long = "Does the same as 'isthmus dashboard --show browser'. With --show url, it only prints the login URL."
	dashboard.Example = "  isthmus --context east viz dashboard"
	show := dashboard.Flags().Lookup("show")
	show.DefValue = "browser"
	command.Must(show.Value.Set(show.DefValue))

	c := &cobra.Command{Use: "viz", Short: "Observe the mesh with the commands that Linkerd uses", Example: dashboard.Example, Hidden: true}
	c.AddCommand(dashboard, newVizInstall(g), newStat(g), newTop(g), newTap(g), newEdges(g))
	return c
}

func newVizInstall(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:   "install",
		Short: "Print a placeholder manifest; the dashboard needs no installation",
		Long: `Metrics and the dashboard are built in, so there is nothing to install. Because kubectl rejects empty input,
this command prints one ConfigMap, isthmus-viz. Nothing reads it, and you can delete it.
Without --namespace, kubectl creates it in the current namespace. The command contacts no cluster.`,
		Example: "  isthmus viz install | kubectl apply -f -",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			// Any other namespace may not exist yet, or may need more RBAC permissions.
			metadata := map[string]string{"name": "isthmus-viz"}
			if g.Namespace != "" {
				metadata["namespace"] = g.Namespace
			}
			printer := g.Printer
			if printer.Format != terminal.JSON && printer.Format != terminal.Name {
				printer.Format = terminal.YAML
			}
			printer.Progressf("Metrics and the dashboard are built in: nothing more is needed. Open the dashboard with 'isthmus viz dashboard'.")
			return printer.Print(terminal.View{Names: []string{"configmap/isthmus-viz"}, Doc: map[string]any{
				"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata,
				"data": map[string]string{"note": "Nothing reads this ConfigMap. You can delete it."},
			}})
		},
	}
}
