package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/cli"
	"isthmus.dev/isthmus/cli/command"
)

// commandTree returns the root command exactly as the binary builds it.
func commandTree(t *testing.T) *cobra.Command {
	t.Helper()
	config := cliConfig()
	config.Out, config.Err = io.Discard, io.Discard
	var child *cobra.Command
	build := config.Commands[0]
	config.Commands[0] = func(g *command.Globals) *cobra.Command {
		child = build(g)
		return child
	}
	if code := cli.Run(t.Context(), config, []string{"--help"}); code != 0 {
		t.Fatalf("isthmus --help: exit code %d", code)
	}
	return child.Root()
}

// visibleCommands lists c and the commands below it that help shows, parents first.
func visibleCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, child := range c.Commands() {
		if child.IsAvailableCommand() {
			all = append(all, visibleCommands(child)...)
		}
	}
	return all
}

func TestEveryCommandHasHelpAndExample(t *testing.T) {
	root := commandTree(t)
	for _, c := range visibleCommands(root) {
		if c.Short == "" {
			t.Errorf("%s has no short description", c.CommandPath())
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s: flag --%s has no description", c.CommandPath(), f.Name)
			}
		})
		runsCommand := func(m mention) bool {
			found, err := resolve(root, m.words)
			return err == nil && strings.HasPrefix(found.CommandPath()+" ", c.CommandPath()+" ")
		}
		examples := findMentions(c.Example, shell)
		if !slices.ContainsFunc(examples, runsCommand) {
			t.Errorf("%s has no example that runs it; its examples are:\n%s", c.CommandPath(), c.Example)
		}
		for _, m := range examples {
			if _, err := resolve(root, m.words); err != nil {
				t.Errorf("example of %s: %s: %v", c.CommandPath(), m, err)
			}
		}
	}
}

func TestEveryCommandIsInAGroup(t *testing.T) {
	for _, c := range commandTree(t).Commands() {
		if c.IsAvailableCommand() && c.GroupID == "" && c.Name() != "completion" && c.Name() != "version" {
			t.Errorf("add %s to a group in cli/help.go", c.CommandPath())
		}
	}
}
