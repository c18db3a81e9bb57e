// Package cli assembles the command groups into the `isthmus` command. Its tests run the whole tree against a fake control plane.
// The output and the exit codes are a contract with other programs: fields are added, never changed.
package cli

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/admin"
	"isthmus.dev/isthmus/cli/bugreport"
	"isthmus.dev/isthmus/cli/cluster"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/install"
	"isthmus.dev/isthmus/cli/machine"
	"isthmus.dev/isthmus/cli/observe"
	"isthmus.dev/isthmus/cli/proxy"
	"isthmus.dev/isthmus/cli/resource"
	"isthmus.dev/isthmus/cli/route"
	"isthmus.dev/isthmus/cli/trust"
	"isthmus.dev/isthmus/internal/version"
)

// Config is what the program around the command line provides.
type Config struct {
	command.Config // Run sets Tunnel from Platform
	Platform       command.Opener
	Resources      resource.Config
	BugReport      bugreport.Config // its Run is set here
	// Commands builds the commands other packages add to the root.
	Commands []func(g *command.Globals) *cobra.Command
}

// Run runs the command line as [command.Run] does, and returns the exit code.
func Run(ctx context.Context, config Config, args []string) int {
	config.Tunnel = config.Platform.Tunnel
	return command.Run(ctx, config.Config, func(g *command.Globals) *cobra.Command { return newRoot(g, config) }, args)
}

func newRoot(g *command.Globals, config Config) *cobra.Command {
	root := &cobra.Command{
		Use:   "isthmus",
		Short: "Manage an Isthmus multi-cluster service mesh",
		Long: `Isthmus is a multi-cluster service mesh. Each cluster runs its own control plane, and workloads call
exported services in other clusters over end-to-end mTLS.

Select a cluster with --context (Kubernetes), --credential (a control plane on another machine),
--cluster (the local demo) or --admin (a control plane's Unix socket). Without these, the CLI uses
the control plane on this machine, or else the current kubeconfig context, which a command that
changes something names on stderr. While a demo runs, you must select a cluster.
--context also selects a cluster of the running demo, unless the kubeconfig has a context of that name.

Results go to stdout and everything else to stderr. The output of -o json is stable.

Exit codes: 0 success, 1 failure, 2 differences found, 64 usage error, 69 control plane unreachable,
75 timeout, 77 not allowed, 79 configuration errors found, 130 interrupted.`,
		Example: `  isthmus demo up
  isthmus install --set profile=demo,image.registry=registry.example.com/isthmus
  isthmus --context east check`,
		Version: version.String(),
	}
	root.Flags().Bool("version", false, "show the CLI version")
	root.AddCommand(slices.Concat(
		resource.Commands(g, config.Resources), install.Commands(g, config.Platform),
		cluster.Commands(g), trust.Commands(g, config.Platform), proxy.Commands(g), route.Commands(g), observe.Commands(g), admin.Commands(g),
	)...)
	root.AddCommand(machine.Command(g))
	root.AddCommand(newBugReport(g, config))
	for _, build := range config.Commands {
		root.AddCommand(build(g))
	}
	announceContext(root, g)
	groupCommands(root)
	suggestCommands(root)
	root.InitDefaultCompletionCmd() // now, so that command.Run prepares it too
	addCompletionExamples(root)
	return root
}

// newBugReport lets bug-report run the other commands.
func newBugReport(g *command.Globals, config Config) *cobra.Command {
	report := config.BugReport
	report.Run = func(ctx context.Context, args []string, stdout, stderr io.Writer) int {
		inner := config
		inner.In, inner.Out, inner.Err = strings.NewReader(""), stdout, stderr
		return Run(ctx, inner, args)
	}
	return bugreport.Command(g, report)
}

// addCompletionExamples gives cobra's generated completion commands an example, as every other command has.
func addCompletionExamples(root *cobra.Command) {
	completion, _, err := root.Find([]string{"completion"})
	command.Must(err)
	completion.Example = "  source <(isthmus completion bash)"
	for _, shell := range completion.Commands() {
		shell.Example = "  " + shell.CommandPath() + " > isthmus." + shell.Name()
	}
}
