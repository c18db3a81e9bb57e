package command

import "strings"

// This file connects the IDs of checks and the codes of errors with their entries in the manual.
//
// codes.txt lists each with its cause and fix. The package's tests compare that list with the source code, and generate
// docs/reference/checks.md and errors.md from it: go test ./cli/command -update.

// CheckEntry returns the place in the manual that explains a check. A check of one object, as in workload/web, has its kind's entry.
func CheckEntry(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return "docs/reference/checks.md#" + kind
}
