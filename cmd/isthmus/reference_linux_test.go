package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/test/kit/golden"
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
	var links []string
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() {
			links = append(links, fmt.Sprintf("[%s](#isthmus-%[1]s)", c.Name()))
		}
	}
	fmt.Fprintf(&b, "The commands are %s. `isthmus COMMAND --help` has more examples.\n", strings.Join(links, ", "))
	b.WriteString("\n## Global flags\n\n")
	b.WriteString(strings.Join(flagItems(root.PersistentFlags()), "") + "\n")
	common := commonFlags(root)
	fmt.Fprintf(&b, "## Common flags\n\nThese apply to the commands that list them.\n\n%s\n", strings.Join(common, ""))
	b.WriteString("## Exit codes\n\n| Code | Meaning |\n|---|---|\n")
	for _, e := range exitCodes {
		fmt.Fprintf(&b, "| %d | %s |\n", e.code, e.meaning)
	}
	b.WriteString("\nWith `-o json`, the last line of stderr after a failure is `{\"error\":{\"code\":…,\"message\":…,\"hint\":…}}`.\n\n")
	for _, top := range root.Commands() {
		if top.IsAvailableCommand() {
			writeGroup(&b, top, common)
		}
	}
	golden.Compare(t, "../../docs/reference/cli.md", []byte(strings.TrimSpace(b.String())+"\n"))
}

// commonFlags returns the list items of the flags that at least three commands describe alike.
func commonFlags(root *cobra.Command) (common []string) {
	count := map[string]int{}
	for _, c := range visibleCommands(root)[1:] {
		if c.Parent().Name() == "completion" {
			continue
		}
		for _, item := range flagItems(c.LocalFlags()) {
			// Flags that share a name but not a meaning stay with their commands.
			taken := slices.ContainsFunc(common, func(other string) bool { return flagOf(other) == flagOf(item) })
			if count[item]++; count[item] == 3 && !taken {
				common = append(common, item)
			}
		}
	}
	slices.Sort(common)
	return common
}

// writeGroup writes a top-level command and all below it. Commands that need one sentence and no flags form a list.
func writeGroup(b *strings.Builder, top *cobra.Command, common []string) {
	fmt.Fprintf(b, "## %s\n\n", top.CommandPath())
	if usageLine(top) != top.CommandPath() {
		fmt.Fprintf(b, "`%s`\n\n", usageLine(top))
	}
	writeCommand(b, top, common)
	if top.Name() == "completion" {
		return
	}
	var sections strings.Builder
	for _, c := range visibleCommands(top)[1:] {
		plain := c.Long == "" && len(flagItems(c.LocalFlags())) == 0
		switch {
		case plain && c.HasAvailableSubCommands(): // its subcommands describe it
		case plain:
			fmt.Fprintf(b, "- `%s`: %s.%s\n", usageLine(c), inline(c.Short), aliasesOf(c, " "))
		default:
			fmt.Fprintf(&sections, "### %s\n\n", c.CommandPath())
			if usageLine(c) != c.CommandPath() {
				fmt.Fprintf(&sections, "`%s`\n\n", usageLine(c))
			}
			writeCommand(&sections, c, common)
		}
	}
	if !strings.HasSuffix(b.String(), "\n\n") {
		b.WriteString("\n")
	}
	b.WriteString(sections.String())
}

// firstWith returns the first command of the page that has something, which c has too.
func firstWith(c *cobra.Command, has func(*cobra.Command) bool) *cobra.Command {
	all := visibleCommands(c.Root())[1:]
	return all[slices.IndexFunc(all, has)]
}

// withoutRepetition returns a command's description. A last paragraph that an earlier command has too becomes a reference.
func withoutRepetition(c *cobra.Command) string {
	description := cmp.Or(c.Long, c.Short+".")
	i := strings.LastIndex(description, "\n\n")
	if i < 0 {
		return description
	}
	first := firstWith(c, func(other *cobra.Command) bool { return strings.HasSuffix(other.Long, description[i:]) })
	if first == c {
		return description
	}
	return fmt.Sprintf("%s See also `%s`.", description[:i], first.CommandPath())
}

func usageLine(c *cobra.Command) string {
	return c.Parent().CommandPath() + " " + c.Use
}

func aliasesOf(c *cobra.Command, prefix string) string {
	if len(c.Aliases) == 0 {
		return ""
	}
	return fmt.Sprintf("%sAliases: `%s`.", prefix, strings.Join(c.Aliases, "`, `"))
}

func writeCommand(b *strings.Builder, c *cobra.Command, common []string) {
	writeDescription(b, withoutRepetition(c)+aliasesOf(c, "\n\n"))
	writeFlags(b, c, common)
	if e := exampleOf(c); e != "" {
		fmt.Fprintf(b, "```bash\n%s\n```\n\n", e)
	}
}

// exampleOf returns the first example that shows more than the usage line: an optional flag's value, a pipe or a redirection.
func exampleOf(c *cobra.Command) string {
	if c.HasAvailableSubCommands() && len(flagItems(c.LocalFlags())) == 0 && c.Name() != "completion" {
		return "" // the example of a mere group repeats one of its subcommands'
	}
	for _, e := range exampleLine.FindAllString(dedent(c.Example), -1) {
		optional := slices.ContainsFunc(flagWithValue.FindAllStringSubmatch(e, -1), func(m []string) bool {
			f := c.LocalFlags().Lookup(m[1])
			return f != nil && f.NoOptDefVal == "" && !strings.Contains(c.Use, "--"+m[1])
		})
		if optional || strings.ContainsAny(e, "|<>") {
			return e
		}
	}
	return ""
}

var (
	exampleLine   = regexp.MustCompile(`(?m)^(.*\\\n)*.+$`)
	flagWithValue = regexp.MustCompile(` --([a-z-]+) `)
)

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

// writeFlags describes a command's flags, but only names the common ones and those that an earlier command has too.
func writeFlags(b *strings.Builder, c *cobra.Command, common []string) {
	items := flagItems(c.LocalFlags())
	var places []string
	names := map[string][]string{}
	for _, item := range items {
		first := firstWith(c, func(other *cobra.Command) bool { return slices.Contains(flagItems(other.LocalFlags()), item) })
		place := "- `%s`: as for `" + first.CommandPath() + "`\n"
		if slices.Contains(common, item) {
			place = "- [`%s`](#common-flags)\n"
		} else if first == c || len(strings.Fields(item)) < 10 {
			b.WriteString(item)
			continue
		}
		if names[place] == nil {
			places = append(places, place)
		}
		names[place] = append(names[place], flagOf(item))
	}
	for _, place := range places {
		fmt.Fprintf(b, place, strings.Join(names[place], "`, `"))
	}
	if len(items) > 0 {
		b.WriteString("\n")
	}
}

var longFlag = regexp.MustCompile(`--[\w-]+`)

// flagOf returns the name of the flag that a list item describes.
func flagOf(item string) string { return longFlag.FindString(item) }

// flagItems returns a list item for each flag.
func flagItems(flags *pflag.FlagSet) (items []string) {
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
		items = append(items, fmt.Sprintf("- `%s`: %s\n", strings.TrimSpace(name+" "+kind), inline(usage)))
	})
	return items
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
