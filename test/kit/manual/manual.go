// Package manual turns a page of the manual into a bash script, so that tests run the commands that readers copy.
//
// The first line of a tested page is "<!-- runs on: PLATFORM -->": demo, kubernetes or machines. Its script consists of
// the fenced sh blocks, which readers see, and of the HTML comments that open with a line "<!-- test" and close with
// a line "-->", which they do not. All run in order in one shell, which stops at the first command that fails.
// preamble.bash defines and documents the functions that hidden blocks use: expect, expect_not, eventually, exits,
// retry_until, run_block and serve_block. A text block directly after an sh block is a sample of its output, and is compared with it.
package manual

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Platform is where the commands of a page run.
type Platform string

// The values of Platform. A page without commands has none.
const (
	Demo       Platform = "demo"
	Kubernetes Platform = "kubernetes"
	Machines   Platform = "machines"
)

// Page is the executable part of a page.
type Page struct {
	Path   string
	RunsOn Platform // empty for a page without commands
	// Commands are the visible and hidden blocks alone. A translation has the same Commands as its original.
	Commands string
	// Script is a bash program whose line numbers are those of the page. It prints the output of each visible block
	// under a line "--- PATH:LINE", and after a failure "PATH:LINE: failed". Empty for a page without commands.
	Script string
}

// Command returns the command that runs the script. The caller sets its directory and environment.
func (p Page) Command(ctx context.Context) *exec.Cmd {
	return exec.CommandContext(ctx, "bash", "-c", p.Script, p.Path)
}

//go:embed preamble.bash
var preamble string

// Read parses the page at path. A page that has commands must name its platform, and the other way round.
func Read(path string) (Page, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Page{}, fmt.Errorf("read manual page: %w", err)
	}
	lines := strings.Split(string(text), "\n")
	page := Page{Path: path}
	if name, ok := strings.CutPrefix(lines[0], "<!-- runs on: "); ok {
		page.RunsOn = Platform(strings.TrimSuffix(name, " -->"))
		if page.RunsOn != Demo && page.RunsOn != Kubernetes && page.RunsOn != Machines {
			return Page{}, fmt.Errorf("%s:1: unknown platform %q, want %s, %s or %s", path, page.RunsOn, Demo, Kubernetes, Machines)
		}
	}
	script, commands, err := extract(path, lines)
	switch {
	case err != nil:
		return Page{}, err
	case commands == "" && page.RunsOn == "":
		return page, nil
	case commands == "":
		return Page{}, fmt.Errorf("%s:1: the page names a platform but has no commands", path)
	case page.RunsOn == "":
		return Page{}, fmt.Errorf("%s:1: the page has commands, so it must begin with <!-- runs on: %s --> or <!-- runs on: %s -->", path, Demo, Kubernetes)
	}
	// The blocks run in a subshell so that the outer shell can report a failure on the original standard output.
	script[0] = "manual_page=" + quote(path) + "; eval " + quote(preamble) + "; ( manual_begin"
	page.Commands, page.Script = commands, strings.Join(script, "\n")+"\n); manual_end $?\n"
	return page, nil
}

// extract returns one line of script for each line of the page, and the text of its blocks.
func extract(path string, lines []string) (script []string, commands string, err error) {
	script = make([]string, len(lines))
	var text strings.Builder
	afterCommands := false // only empty lines have followed an sh block
	for i := 0; i < len(lines); i++ {
		opening := strings.TrimSpace(lines[i])
		isSample := afterCommands && opening == "```text"
		if opening != "" {
			afterCommands = opening == "```sh"
		}
		var closing string
		switch {
		case opening == "<!-- test":
			closing = "-->"
		case strings.HasPrefix(opening, "<!-- test "):
			return nil, "", fmt.Errorf("%s:%d: <!-- test must be on a line of its own", path, i+1)
		case strings.HasPrefix(opening, "```"):
			closing = opening[:len(opening)-len(strings.TrimLeft(opening, "`"))]
		default:
			continue
		}
		first, indent := i, lines[i][:strings.Index(lines[i], opening)]
		for i++; i < len(lines) && strings.TrimSpace(lines[i]) != closing; i++ {
			if opening == "```sh" || opening == "<!-- test" {
				script[i] = strings.TrimPrefix(lines[i], indent)
				text.WriteString(script[i] + "\n")
			} else if isSample {
				script[i] = compareSample(lines[i])
			}
		}
		if i == len(lines) {
			return nil, "", fmt.Errorf("%s:%d: block is not closed by a line %s", path, first+1, closing)
		}
		if opening == "```sh" {
			script[first], script[i] = "manual_block() { :", fmt.Sprintf("}; manual_run %d", first+1)
		}
	}
	return script, text.String(), nil
}

// quote returns text as one bash word on one line.
func quote(text string) string {
	return "$'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`).Replace(text) + "'"
}
