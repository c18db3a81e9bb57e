package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// groups are the sections of the root command's help. Cobra lists the other commands under "Additional Commands".
var groups = []struct {
	title    string
	commands []string
}{
	{"Try and install", []string{"demo", "inject", "install", "migrate", "uninject", "uninstall", "upgrade"}},
	{"Connect clusters and workloads", []string{"cluster", "machine", "service", "workload"}},
	{"Configure traffic", []string{"analyze", "apply", "delete", "get", "ratelimit", "route", "whatif"}},
	{"Secure", []string{"admin", "authz", "federation", "policy", "secret", "trust"}},
	{"Observe", []string{"dashboard", "edges", "events", "observe", "stat", "tap", "top", "trace", "viz"}},
	{"Troubleshoot", []string{"bug-report", "check", "diff", "explain", "log", "pprof", "proxy"}},
}

func groupCommands(root *cobra.Command) {
	for _, group := range groups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title + ":"})
		for _, c := range root.Commands() {
			if slices.Contains(group.commands, c.Name()) {
				c.GroupID = group.title
			}
		}
	}
}

// suggestClusterJoin names the right command in the two places where users look for it first.
// Cobra's own suggestions name only commands of the same parent.
func suggestClusterJoin(root *cobra.Command) {
	federation, _, err := root.Find([]string{"federation"})
	command.Must(err)
	for _, parent := range []*cobra.Command{root, federation} {
		parent.AddCommand(&cobra.Command{
			Use: "join", Hidden: true, DisableFlagParsing: true,
			RunE: func(c *cobra.Command, _ []string) error {
				return hint.Wrap(exit.Usagef("unknown command %q for %q", c.Name(), parent.CommandPath()),
					"to add this cluster to a federation, run 'isthmus cluster join'")
			},
		})
	}
}
