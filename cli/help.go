package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
	{"Secure", []string{"admin", "authz", "secret", "spiffe", "trust"}},
	{"Observe", []string{"dashboard", "edges", "events", "observe", "stat", "tap", "top", "trace"}},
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

// guesses are commands that users expect from other tools, or under another parent.
var guesses = []struct{ parent, name, fix string }{
	{"", "join", joinFix},
	{"spiffe", "join", joinFix}, // typed as federation join
	{"", "kube-inject", "to add the sidecar to a manifest, run 'isthmus inject -f FILE'"},
	{"", "validate", "to check configuration files, run 'isthmus analyze FILE'"},
	{"", "describe", "to see where a service's requests go and why, run 'isthmus explain service NAME'"},
}

const joinFix = "to add this cluster to a federation, run 'isthmus cluster join'"

// suggestCommands answers the guesses with the right command. Cobra's own suggestions name only commands of the same parent.
func suggestCommands(root *cobra.Command) {
	for _, guess := range guesses {
		parent, _, err := root.Find(strings.Fields(guess.parent))
		command.Must(err)
		parent.AddCommand(&cobra.Command{
			Use: guess.name, Hidden: true, DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error {
				return hint.Wrap(exit.Usagef("unknown command %q for %q", guess.name, parent.CommandPath()), guess.fix)
			},
		})
	}
	diff, _, err := root.Find([]string{"diff"})
	command.Must(err)
	diff.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		unknown, ok := errors.AsType[*pflag.NotExistError](err)
		if ok && slices.Contains([]string{"f", "filename"}, unknown.GetSpecifiedName()) {
			return hint.Wrap(err, "to compare a file with the cluster's routes, run 'isthmus route diff -f FILE'")
		}
		return err
	})
}
