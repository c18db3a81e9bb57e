package command

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/test/kit/golden"
)

//go:embed codes.txt
var list string

// A section is the name of a list, and of its page.
type section string

const (
	checkIDs   section = "checks"
	errorCodes section = "errors"
)

var sources = map[section]string{checkIDs: "mesh/health/checks.txt", errorCodes: "cli/command/codes.txt"}

const generated = `<!-- Generated from %s by "go test ./cli/command -update". Do not edit. -->` + "\n"

var introductions = map[section]string{
	checkIDs: "# Checks\n\n`isthmus check` and `isthmus trust verify` print one line for each check that applies, with its ID. " +
		"Each entry gives the reasons for a warning or failure. The command's own `fix` line is specific to your case, so try that first.\n",
	errorCodes: "# Error codes\n\nWith `-o json`, an error has a `code`, a `message` and a `hint`. Scripts can rely on the code. " +
		"The hint is specific to your case, so try that first. Codes that start with ISM are [findings](findings.md).\n\n" +
		"For an error without a code, the dashboard's API reports the gRPC status in lower case, such as `unavailable`.\n",
}

// entries returns the Markdown of each code in a section.
func entries(t *testing.T, s section) map[string]string {
	t.Helper()
	const entry = "\n%s\n\n**Fix:** %s\n"
	all := map[string]string{}
	if s == checkIDs {
		for _, d := range health.Definitions() {
			all[d.ID] = fmt.Sprintf(entry, d.Cause, d.Fix)
		}
		return all
	}
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if len(cells) != 3 || slices.Contains(cells, "") || all[cells[0]] != "" {
			t.Fatalf("codes.txt has %q, want CODE | cause | fix, once for each code", line)
		}
		all[cells[0]] = fmt.Sprintf(entry, cells[1], cells[2])
	}
	return all
}

func TestListMatchesTheSource(t *testing.T) {
	found := scan(t, "../..")
	for s := range introductions {
		listed := entries(t, s)
		for code, place := range found[s] {
			if listed[code] == "" {
				t.Errorf("%s: %q has no entry; add it to %s", place, code, sources[s])
			}
		}
		for code := range listed {
			if found[s][code] == "" {
				t.Errorf("%s lists %q, but no code reports it", sources[s], code)
			}
		}
	}
}

func TestPagesAreCurrent(t *testing.T) {
	states := map[limits.Kind]string{
		limits.Fills: "Near or at the [limit]", limits.Expires: "Near or past the [expiry]", limits.Stops: "[Unavailable]",
	}
	for s, introduction := range introductions {
		all := entries(t, s)
		if s == checkIDs {
			for _, l := range limits.All {
				if !l.Worded || all[l.CheckID()] == "" {
					all[l.CheckID()] += fmt.Sprintf("\n%s(limits.md): %s.\n\n**Fix:** %s%s.\n",
						states[l.Kind], l.What, strings.ToUpper(l.Fix[:1]), l.Fix[1:])
				}
			}
		}
		page := []byte(fmt.Sprintf(generated, sources[s]) + introduction)
		for _, code := range slices.Sorted(maps.Keys(all)) {
			page = fmt.Appendf(page, "\n## %s\n%s", code, all[code])
		}
		golden.Compare(t, "../../docs/reference/"+string(s)+".md", page)
	}
}

func TestCheckOfOneObjectHasItsKindsEntry(t *testing.T) {
	if got, want := CheckEntry("workload/web"), "docs/reference/checks.md#workload"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
