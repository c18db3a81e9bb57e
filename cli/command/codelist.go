package command

import "strings"

// This file connects the IDs of checks and the codes of errors with their entries in the manual.
//
// mesh/health/checks.txt and codes.txt list each with its cause and fix. The package's tests compare those lists with the source
// code, and generate docs/reference/checks.md and errors.md from them: go test ./cli/command -update.

// CheckEntry returns the place in the manual that explains a check. A check of one object, as in workload/web, has its kind's entry.
func CheckEntry(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return "docs/reference/checks.md#" + kind
}
