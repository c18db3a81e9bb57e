// Compat lists the interfaces of a source tree that neither apidiff nor buf covers: commands, flags, JSON fields, HTTP
// routes, metric names and Helm values. The tree's binaries must be in its bin directory.
//
//	compat record TREE         print the list, one interface per line
//	compat check TREE LIST     fail if TREE lacks an interface of a recorded list
//	compat added RELEASE TREE  fail unless the exported Go names that TREE adds to the tree RELEASE are those of added.txt
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "compat: error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 3 && args[0] == "added" {
		return checkAdded(os.DirFS(args[1]), os.DirFS(args[2]))
	}
	record := len(args) == 2 && args[0] == "record"
	if !record && (len(args) != 3 || args[0] != "check") {
		return errors.New("usage: compat record TREE | compat check TREE LIST | compat added RELEASE TREE")
	}
	commands, err := commandLines(args[1], !record)
	if err != nil {
		return err
	}
	source, err := sourceLines(args[1])
	if err != nil {
		return err
	}
	values, err := helmLines(args[1])
	if err != nil {
		return err
	}
	current := slices.Compact(slices.Sorted(slices.Values(slices.Concat(commands, source, values))))
	if record {
		_, err := fmt.Println(strings.Join(current, "\n"))
		return err
	}
	recorded, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	if gone := missing(strings.Split(strings.TrimSpace(string(recorded)), "\n"), current); len(gone) > 0 {
		return fmt.Errorf("released interfaces of %s are gone; keep them, and deprecate them instead:\n  %s", args[2], strings.Join(gone, "\n  "))
	}
	return nil
}

// missing returns the recorded lines that no current line covers. A JSON object is covered by one with at least its
// fields, so Go types may be renamed, moved and extended.
func missing(recorded, current []string) []string {
	return slices.DeleteFunc(slices.Clone(recorded), func(line string) bool {
		if !strings.HasPrefix(line, "json ") {
			return slices.Contains(current, line)
		}
		wanted := strings.Fields(line)
		return slices.ContainsFunc(current, func(candidate string) bool {
			has := strings.Fields(candidate)
			return !slices.ContainsFunc(wanted, func(field string) bool { return !slices.Contains(has, field) })
		})
	})
}
