package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A mention is an isthmus command line found in a text.
type mention struct {
	line  int      // counted from 0
	words []string // what follows "isthmus"
}

func (m mention) String() string { return "isthmus " + strings.Join(m.words, " ") }

// syntax selects how a text is searched for commands.
type syntax int

const (
	prose syntax = iota // a command may start anywhere, and punctuation ends it
	shell               // a command starts only where a shell would run it
)

var (
	programName = regexp.MustCompile(`(^|[\s'"(>` + "`" + `]|bin/)isthmus[ \n]`)
	// commandPosition matches the text before a word that a shell runs.
	commandPosition = regexp.MustCompile(`(^\s*|[|;&({!'"` + "`" + `]\s*|\$ |\S*bin/|\b(do|then|else|if|until|while|sudo|time|exec|eventually|timeout \S+) +|\b[A-Z_]+=\S* +)$`)
	commandName     = regexp.MustCompile(`^[a-z][a-z-]*$`)
	// notCommand matches what follows "isthmus" in an ordinary sentence, a certificate's name or a signature's label.
	notCommand = regexp.MustCompile(`^ (and|or|binary|root|intermediate|local anchor|observers|webhook|gossip address|(\w+ )+v\d)\b`)
)

func findMentions(text string, s syntax) []mention {
	var found []mention
	for _, match := range programName.FindAllStringSubmatchIndex(text, -1) {
		start := match[3]
		before := text[strings.LastIndexByte(text[:start], '\n')+1 : start]
		if s == shell && !commandPosition.MatchString(before) {
			continue
		}
		var quote byte
		if start > 0 && strings.IndexByte("'\"`", text[start-1]) >= 0 {
			quote = text[start-1]
		}
		rest := text[start+len("isthmus"):]
		if s == prose && (strings.HasPrefix(rest, "  ") || notCommand.MatchString(rest)) { // two spaces end a table cell
			continue
		}
		if words := splitWords(rest, quote, s); len(words) > 0 {
			found = append(found, mention{strings.Count(text[:start], "\n"), words})
		}
	}
	return found
}

var (
	// word matches a quoted argument, or text up to a space. Substitutions may contain spaces.
	word        = regexp.MustCompile(`^(?:'[^'\n]*'|"[^"\n]*"|(?:\$?\{[^}\n]*\}|\$\([^)\n]*\)|[^\s])+)`)
	endsCommand = regexp.MustCompile(`^(\||&|#|--$|isthmus$|\d?>|<[<(/ ]|<$)`)
)

// splitWords returns the words of the command line that text begins with. quote, if not 0, closes it.
func splitWords(text string, quote byte, s syntax) []string {
	text = strings.NewReplacer("\\\n", " ", `\|`, "|").Replace(text)
	if end := strings.IndexByte(text, quote); quote != 0 && end >= 0 {
		text = strings.ReplaceAll(text[:end], "\n", " ")
	}
	var words []string
	for {
		text = strings.TrimLeft(text, " \t")
		w := word.FindString(text)
		if w == "" || endsCommand.MatchString(w) {
			return words
		}
		text = text[len(w):]
		if w[0] == '\'' || w[0] == '"' {
			words = append(words, w)
			continue
		}
		punctuation := ";)"
		if s == prose {
			punctuation += ",.:?'\"`"
		}
		trimmed, _, _ := strings.Cut(w, "</")
		trimmed = strings.TrimRight(trimmed, punctuation)
		words = append(words, strings.Trim(trimmed, "[]("))
		if trimmed != w && !strings.HasSuffix(w, "...") && !strings.Contains(w, "$(") {
			return words
		}
	}
}

// resolve returns the command that words select. It fails if that command or one of the flags does not exist.
// Alternatives may be written a|b. A placeholder in place of a subcommand ends the check.
func resolve(root *cobra.Command, words []string) (*cobra.Command, error) {
	c, inArguments := root, false
	var flags []string
	for i := 0; i < len(words); i++ {
		choices := strings.Split(words[i], "|")
		switch {
		case len(choices[0]) > 1 && choices[0][0] == '-':
			name, _, hasValue := strings.Cut(choices[0], "=")
			flags = append(flags, name)
			if !hasValue {
				flags = append(flags, choices[1:]...)
			}
			f := lookupFlag(c, name)
			if !hasValue && (f == nil || f.NoOptDefVal == "") && i+1 < len(words) && !strings.HasPrefix(words[i+1], "--") {
				i++
			}
		case inArguments || !c.HasSubCommands():
		case !commandName.MatchString(choices[0]):
			if !acceptsArguments(c) {
				return c, nil
			}
			inArguments = true
		case subcommand(c, choices[0]) == nil && acceptsArguments(c):
			inArguments = true
		default:
			for _, name := range choices {
				if subcommand(c, name) == nil {
					return nil, fmt.Errorf("%s has no command %q", c.CommandPath(), name)
				}
			}
			c = subcommand(c, choices[0])
		}
	}
	for _, name := range flags {
		if commandName.MatchString(strings.ToLower(strings.TrimLeft(name, "-"))) && lookupFlag(c, name) == nil {
			return nil, fmt.Errorf("%s has no flag %s", c.CommandPath(), name)
		}
	}
	return c, nil
}

// acceptsArguments reports whether the usage line of c has arguments, as "link NAME" does.
func acceptsArguments(c *cobra.Command) bool { return strings.Contains(c.Use, " ") }

func subcommand(c *cobra.Command, name string) *cobra.Command {
	for _, child := range c.Commands() {
		onlySuggests := child.Hidden && child.DisableFlagParsing
		if !onlySuggests && (child.Name() == name || child.HasAlias(name)) {
			return child
		}
	}
	return nil
}

func lookupFlag(c *cobra.Command, name string) *pflag.Flag {
	c.InitDefaultHelpFlag() // also merges the inherited flags
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return c.Flags().Lookup(long)
	}
	return c.Flags().ShorthandLookup(name[1:2])
}

func TestCommandParserFindsMistakes(t *testing.T) {
	root := commandTree(t)
	for _, test := range []struct {
		syntax syntax
		text   string
		want   string // for each mention, its command or error
	}{
		{prose, "then run <code>isthmus cluster join --token-file token</code>", "isthmus cluster join has no flag --token-file"},
		{prose, "`isthmus --cluster ${c.name} cluster join --token-file ${file}`", "isthmus cluster join has no flag --token-file"},
		{prose, "see isthmus proxy hosts", `isthmus proxy has no command "hosts"`},
		{prose, "isthmus join request v1", ""},
		{prose, "run isthmus join --token T", `isthmus has no command "join"`},
		{prose, "see isthmus status", `isthmus has no command "status"`},
		{prose, "run 'isthmus cluster\nevict --force' there", "isthmus cluster evict has no flag --force"},
		{prose, "isthmus cluster init|create", `isthmus cluster has no command "create"`},
		{prose, "isthmus install [--crds-only|--no-crds]", "isthmus install has no flag --no-crds"},
		{prose, "see isthmus trust status; or pass --yes", "isthmus trust status"},
		{prose, "isthmus --cluster %s federation link partner --bundle %s", "isthmus spiffe link"},
		{prose, "isthmus %s failed", "isthmus"},
		{prose, "isthmus: error: isthmus-proxy exited; the CA is isthmus or spire", ""},
		{shell, "isthmus cluster token create b | bin/isthmus cluster join --token -", "isthmus cluster token create; isthmus cluster join"},
		{shell, "isthmus --context a get vs \\\n  -x", "isthmus get has no flag -x"},
		{shell, "x=$(isthmus -A svc ls -o json) && grep --color x", "isthmus service list"},
		{shell, "isthmus workload run --name a -- curl --silent", "isthmus workload run"},
		{shell, "helm install isthmus chart --wait", ""},
	} {
		var got []string
		for _, m := range findMentions(test.text, test.syntax) {
			if c, err := resolve(root, m.words); err != nil {
				got = append(got, err.Error())
			} else {
				got = append(got, c.CommandPath())
			}
		}
		if got := strings.Join(got, "; "); got != test.want {
			t.Errorf("%q: got %q, want %q", test.text, got, test.want)
		}
	}
}
