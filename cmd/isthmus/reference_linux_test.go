package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/golden"
)

var exitCodes = []struct {
	code    int
	meaning string
}{
	{exit.Done, "Success."},
	{exit.Failed, "The command failed."},
	{exit.Differences, "Differences were found."},
	{exit.Usage, "Usage error; nothing was attempted."},
	{exit.Unreachable, "The control plane is unreachable."},
	{exit.Timeout, "The command timed out; retrying may help."},
	{exit.NotAllowed, "Not allowed: permission is missing, confirmation is required, or `authz check` denies the request."},
	{exit.Findings, "The configuration has [findings](findings.md) of level error."},
	{exit.Interrupted, "Interrupted by a signal."},
}

// TestReferenceIsCurrent compares docs/reference/cli.md with the command tree. -update rewrites the page.
func TestReferenceIsCurrent(t *testing.T) {
	root := commandTree(t)
	var b strings.Builder
	b.WriteString("# CLI reference\n\n<!-- Generated from the help texts: go test ./cmd/isthmus -run TestReferenceIsCurrent -update -->\n\n")
	intro, _, _ := strings.Cut(root.Long, "\n\nExit codes:")
	writeDescription(&b, intro)
	b.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() {
			fmt.Fprintf(&b, "| [%s](#isthmus-%[1]s) | %s |\n", c.Name(), inline(c.Short))
		}
	}
	b.WriteString("\n## Global flags\n\n")
	writeFlags(&b, root.PersistentFlags(), nil)
	common := commonFlags(root)
	fmt.Fprintf(&b, "## Common flags\n\nThese apply to the commands that list them.\n\n%s\n", strings.Join(common, ""))
	b.WriteString("## Exit codes\n\n| Code | Meaning |\n|---|---|\n")
	for _, e := range exitCodes {
		fmt.Fprintf(&b, "| %d | %s |\n", e.code, e.meaning)
	}
	b.WriteString("\nWith `-o json`, the last line of stderr after a failure is `{\"error\":{\"code\":…,\"message\":…,\"hint\":…}}`.\n\n")
	for _, c := range visibleCommands(root)[1:] {
		if c.Parent().Name() != "completion" {
			writeCommand(&b, c, common)
		}
	}
	golden.Compare(t, "../../docs/reference/cli.md", []byte(strings.TrimSpace(b.String())+"\n"))
}

// commonFlags returns the list items of the flags that at least five commands describe alike.
func commonFlags(root *cobra.Command) (common []string) {
	var all strings.Builder
	for _, c := range visibleCommands(root)[1:] {
		writeFlags(&all, c.LocalFlags(), nil)
	}
	count := map[string]int{}
	for item := range strings.Lines(all.String()) {
		count[item]++
		if count[item] == 5 && item != "\n" {
			common = append(common, item)
		}
	}
	slices.Sort(common)
	return common
}

func writeCommand(b *strings.Builder, c *cobra.Command, common []string) {
	level := "###"
	if c.Parent() == c.Root() {
		level = "##"
	}
	fmt.Fprintf(b, "%s %s\n\n", level, c.CommandPath())
	if _, arguments, ok := strings.Cut(c.Use, " "); ok {
		fmt.Fprintf(b, "`%s %s`\n\n", c.CommandPath(), arguments)
	}
	description := c.Long
	if description == "" {
		description = c.Short + "."
	}
	writeDescription(b, description)
	if len(c.Aliases) > 0 {
		fmt.Fprintf(b, "Aliases: `%s`.\n\n", strings.Join(c.Aliases, "`, `"))
	}
	hasFlags := writeFlags(b, c.LocalFlags(), common)
	if contextFlag.ReplaceAllString(dedent(c.Example), "") == c.CommandPath() {
		return // the example repeats the heading
	}
	// The example of a mere group repeats one of its subcommands'.
	if hasFlags || !c.HasAvailableSubCommands() || c.Name() == "completion" {
		fmt.Fprintf(b, "```bash\n%s\n```\n\n", dedent(c.Example))
	}
}

var contextFlag = regexp.MustCompile(` --context \w+`)

var indented = regexp.MustCompile(`(?m)(^  .*\n?)+`)

// writeDescription converts help text to Markdown. Indented lines are aligned tables and stay as they are.
func writeDescription(b *strings.Builder, text string) {
	tables := indented.FindAllString(text, -1)
	for i, part := range indented.Split(text, -1) {
		for paragraph := range strings.SplitSeq(part, "\n\n") {
			if words := strings.Fields(paragraph); len(words) > 0 {
				b.WriteString(inline(strings.Join(words, " ")) + "\n\n")
			}
		}
		if i < len(tables) {
			fmt.Fprintf(b, "```text\n%s\n```\n\n", dedent(tables[i]))
		}
	}
}

// writeFlags reports whether there were any flags to write.
func writeFlags(b *strings.Builder, flags *pflag.FlagSet, common []string) bool {
	start := b.Len()
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		kind, usage := pflag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		if f.Annotations[cobra.BashCompOneRequiredFlag] != nil && !strings.Contains(usage, "(required)") {
			usage += " (required)"
		}
		item := fmt.Sprintf("- `%s`: %s\n", strings.TrimSpace(name+" "+kind), inline(usage))
		if slices.Contains(common, item) {
			item = fmt.Sprintf("- [`%s`](#common-flags)\n", name)
		}
		b.WriteString(item)
	})
	if b.Len() == start {
		return false
	}
	b.WriteString("\n")
	return true
}

var (
	quotedCommand = regexp.MustCompile(`'(isthmus[ -][^']*)'`)
	flagName      = regexp.MustCompile(`(^|[ (])(--[a-z][a-z-]*|-o \w+|-[nA]\b)`)
	markup        = strings.NewReplacer("*", `\*`, "<", `\<`, "](", `]\(`)
)

// inline formats commands and flags as code, and escapes the rest.
func inline(text string) string {
	parts := strings.Split(quotedCommand.ReplaceAllString(text, "`$1`"), "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = flagName.ReplaceAllString(markup.Replace(parts[i]), "$1`$2`")
	}
	return strings.Join(parts, "`")
}

func dedent(text string) string {
	return strings.TrimSpace(strings.ReplaceAll("\n"+text, "\n  ", "\n"))
}
