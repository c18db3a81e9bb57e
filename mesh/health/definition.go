package health

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed checks.txt
var table string

// Definition is one row of checks.txt: what holds for every result of a check.
type Definition struct {
	ID string
	// Advice is set if a warning threatens no traffic, and so leaves the verdict green. A failure is always critical.
	Advice bool
	// Cause and Fix are the check's entry in the manual, in Markdown.
	Cause, Fix string
}

// Definitions returns the rows of checks.txt. It panics if one is malformed, which the tests rule out.
func Definitions() (all []Definition) {
	for line := range strings.Lines(table) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if len(cells) != 4 || slices.Contains(cells, "") || cells[1] != "problem" && cells[1] != "advice" {
			panic(fmt.Sprintf("mesh/health/checks.txt has %q, want ID | problem or advice | cause | fix", line))
		}
		all = append(all, Definition{ID: cells[0], Advice: cells[1] == "advice", Cause: cells[2], Fix: cells[3]})
	}
	return all
}

// IsAdvice reports whether the warnings of a check are advice. Those of an unknown check are not.
func IsAdvice(id string) bool {
	id, _, _ = strings.Cut(id, "/") // the rest names what it is about
	return slices.ContainsFunc(Definitions(), func(d Definition) bool { return d.ID == id && d.Advice })
}
