package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A passage is text that users read, with its position in the repository.
type passage struct {
	file   string
	line   int
	text   string
	syntax syntax
}

// TestMentionedCommandsExist checks every isthmus command in a message, hint or page against the command tree.
func TestMentionedCommandsExist(t *testing.T) {
	root := commandTree(t)
	checked := map[string]int{}
	for _, p := range readPassages(t) {
		for _, m := range findMentions(p.text, p.syntax) {
			checked[path.Ext(p.file)]++
			if _, err := resolve(root, m.words); err != nil {
				t.Errorf("%s:%d: %s: %v", p.file, p.line+m.line, m, err)
			}
		}
	}
	if t.Failed() {
		t.Log("in a sentence, end a command with punctuation or put it in quotes")
	}
	for _, extension := range []string{".go", ".md", ".tsx", ".yaml"} {
		if checked[extension] == 0 {
			t.Errorf("found no command in any %s file", extension)
		}
	}
}

// TestMessagesDoNotMentionMake: users of an installed release have no Makefile.
func TestMessagesDoNotMentionMake(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	var targets []string
	for _, match := range regexp.MustCompile(`(?m)^([a-z0-9-]+):`).FindAllSubmatch(makefile, -1) {
		targets = append(targets, string(match[1]))
	}
	runsMake := regexp.MustCompile(`\bmake (` + strings.Join(targets, "|") + `)\b`)
	if !runsMake.MatchString("run make build") {
		t.Fatalf("the Makefile's targets were not found: %v", targets)
	}
	for _, p := range readPassages(t) {
		forContributors := slices.ContainsFunc([]string{"hack/", "test/", "test/kit/promtest/", "test/kit/manual/"}, func(dir string) bool {
			return strings.HasPrefix(p.file, dir)
		})
		if path.Ext(p.file) == ".go" && !forContributors && runsMake.MatchString(p.text) {
			t.Errorf("%s:%d: %q tells the user to run make", p.file, p.line, p.text)
		}
	}
}

func readPassages(t *testing.T) []passage {
	t.Helper()
	repository := os.DirFS("../..")
	var all []passage
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if name != "." && entry.Name()[0] == '.' || slices.Contains([]string{"node_modules", "testdata", "dist", "bin"}, entry.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		extract := extractorFor(name)
		if extract == nil {
			return nil
		}
		data, err := fs.ReadFile(repository, name)
		if err == nil {
			all = append(all, extract(t, name, string(data))...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func extractorFor(name string) func(t *testing.T, name, text string) []passage {
	switch {
	case strings.HasSuffix(name, "_test.go"), strings.HasSuffix(name, ".pb.go"):
		return nil
	case path.Ext(name) == ".go":
		return goStrings
	case path.Ext(name) == ".md":
		return markdownCode
	case strings.HasPrefix(name, "dashboard/web/src/"), strings.HasPrefix(name, "deploy/"):
		return withoutComments
	}
	return nil
}

var commentLine = regexp.MustCompile(`(?m)^[ \t]*(//|/?\*).*$`)

// withoutComments drops TypeScript comments. YAML comments stay, because users read those of the chart.
func withoutComments(_ *testing.T, name, text string) []passage {
	return []passage{{name, 1, commentLine.ReplaceAllString(text, ""), prose}}
}

// goStrings returns the string literals of a Go file. A concatenation is one passage, with %s for what is not literal.
func goStrings(t *testing.T, name, text string) []passage {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var all []passage
	var visit func(ast.Node) bool
	var flatten func(ast.Expr) string
	flatten = func(e ast.Expr) string {
		if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return flatten(sum.X) + flatten(sum.Y)
		}
		if literal, ok := e.(*ast.BasicLit); ok {
			value, _ := strconv.Unquote(literal.Value) // empty for a number
			return value
		}
		ast.Inspect(e, visit)
		return "%s"
	}
	visit = func(n ast.Node) bool {
		sum, isBinary := n.(*ast.BinaryExpr)
		if _, isLiteral := n.(*ast.BasicLit); !isLiteral && (!isBinary || sum.Op != token.ADD) {
			return true
		}
		value := flatten(n.(ast.Expr))
		all = append(all, passage{name, files.Position(n.Pos()).Line, value, prose})
		return false
	}
	ast.Inspect(file, visit)
	return all
}

var markdownSpan = regexp.MustCompile("(?s)```(\\w*)[^\n]*\n(.*?)```|<!-- test\n(.*?)-->|`([^`]+)`")

// markdownCode returns the code blocks, hidden test steps and inline code of a page.
func markdownCode(_ *testing.T, name, text string) []passage {
	var all []passage
	for _, m := range markdownSpan.FindAllStringSubmatchIndex(text, -1) {
		for group := 2; group <= 4; group++ {
			start, end := m[2*group], m[2*group+1]
			if start < 0 {
				continue
			}
			p := passage{name, 1 + strings.Count(text[:start], "\n"), text[start:end], shell}
			if group == 2 && text[m[2]:m[3]] == "text" { // output, which may contain hints
				p.syntax = prose
			}
			if group == 4 {
				p.text = strings.ReplaceAll(p.text, "\n", " ")
			}
			all = append(all, p)
		}
	}
	return all
}
