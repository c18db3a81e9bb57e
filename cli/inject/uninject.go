package inject

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/exit"
)

// UninjectCommand is `isthmus uninject`.
func UninjectCommand(g *command.Globals) *cobra.Command {
	var selected command.Files
	c := &cobra.Command{
		Use:   "uninject (FILE... | -)",
		Short: "Remove the sidecar from the pods in a manifest",
		Long: `Prints a manifest without the sidecars that 'isthmus inject' added, and with the original probes.
To keep the webhook from injecting them again, label the pod or its namespace isthmus.dev/inject=disabled.`,
		Example: "  kubectl get deploy -o yaml | isthmus uninject - | kubectl replace -f -",
		RunE: func(c *cobra.Command, args []string) error {
			if len(selected.Paths)+len(args) == 0 {
				return exit.Usagef("a file is required; use - for standard input")
			}
			files, err := selected.Read(c, g, args, config.MaxInputBytes)
			if err != nil {
				return err
			}
			return editFiles(&g.Printer, files, inject.Remove, "sidecar removed")
		},
	}
	selected.AddFlags(c)
	return command.Interruptible(c)
}
