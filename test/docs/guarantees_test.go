package docs

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	markdownLink = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	bulletTitle  = regexp.MustCompile(`^- \*\*[^*]*\.\*\* `)
	tableHeader  = regexp.MustCompile(`(?m)^\|.*\n\|[-|]+$`)
)

// promises returns the sentences that need a test: those under "Guarantees", and what an attacker cannot do.
func promises(page string) (sentences []string) {
	section := ""
	for line := range strings.SplitSeq(tableHeader.ReplaceAllString(page, ""), "\n") {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			section = title
		}
		switch {
		case line == "" || line[0] == '#':
			continue
		case section == "Threat model" && line[0] == '|':
			line = line[strings.LastIndex(line, " | ")+1:]
		case section != "Guarantees":
			continue
		}
		line = strings.Trim(bulletTitle.ReplaceAllString(line, ""), "| ")
		sentences = append(sentences, strings.Split(line, ". ")...)
	}
	return sentences
}

// testExists reports whether a test, written as DIRECTORY.NAME, is declared.
func testExists(tree fs.FS, test string) bool {
	dir, name, _ := strings.Cut(test, ".")
	files, err := fs.Glob(tree, dir+"/*_test.go")
	return err == nil && slices.ContainsFunc(files, func(file string) bool {
		source, err := fs.ReadFile(tree, file)
		return err == nil && strings.Contains(string(source), "\nfunc "+name+"(t *testing.T)")
	})
}

// untested returns the differences between the security page, a list of guarantees and the tests of a tree.
func untested(tree fs.FS, page string, list []guarantee) (problems []string) {
	page = markdownLink.ReplaceAllString(page, "$1")
	sentences := promises(page)
	if !strings.Contains(page, "## Guarantees\n") || !strings.Contains(page, "## Threat model\n") {
		problems = append(problems, "the section Guarantees or Threat model is missing")
	}
	for _, g := range list {
		if !strings.Contains(page, g.phrase) {
			problems = append(problems, fmt.Sprintf("the page no longer has %q", g.phrase))
		}
		for test := range strings.SplitSeq(g.tests, " ") {
			if !testExists(tree, test) {
				problems = append(problems, fmt.Sprintf("%q: test %q does not exist", g.phrase, test))
			}
		}
		sentences = slices.DeleteFunc(sentences, func(s string) bool { return strings.Contains(s, g.phrase) })
	}
	for _, s := range sentences {
		problems = append(problems, fmt.Sprintf("no test is listed for %q", s))
	}
	return problems
}

func TestEveryGuaranteeHasATest(t *testing.T) {
	tree := os.DirFS("../..")
	page, err := fs.ReadFile(tree, "docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range untested(tree, string(page), guarantees) {
		t.Errorf("docs/security.md and guaranteelist_test.go differ: %s", problem)
	}
}

func TestUntestedGuaranteesAreFound(t *testing.T) {
	tree := fstest.MapFS{"p/a_test.go": {Data: []byte("package p\nfunc TestA(t *testing.T) {}")}}
	const page = "## Threat model\n| Who | Cannot |\n|---|---|\n| Eve | Read. |\n## Guarantees\n- **Title.** One. [Two](x).\n"
	read, one, two := guarantee{"Read", "p.TestA"}, guarantee{"One", "p.TestA"}, guarantee{"Two", "p.TestA"}
	for want, list := range map[string][]guarantee{
		`listed for "Two."`:        {read, one},
		`listed for "Read."`:       {one, two},
		`"p.TestB" does not exist`: {read, one, {"Two", "p.TestB"}},
		`"" does not exist`:        {read, one, {"Two", ""}},
		`no longer has "Three"`:    {read, one, two, {"Three", "p.TestA"}},
	} {
		if got := untested(tree, page, list); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want one problem with %s", got, want)
		}
	}
}
