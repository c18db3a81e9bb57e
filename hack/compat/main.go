// Compat lists the interfaces of a source tree that buf does not cover: commands, flags, JSON fields, HTTP routes, metric names
// and Helm values. The tree's binaries must be in its bin directory.
//
//	compat record TREE      print the interfaces that the tree's manual shows, one per line
//	compat check TREE LIST  fail if TREE lacks an interface of a recorded list
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
	record := len(args) == 2 && args[0] == "record"
	if !record && (len(args) != 3 || args[0] != "check") {
		return errors.New("usage: compat record TREE | compat check TREE LIST")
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
	current := slices.Concat(commands, source, values)
	if record {
		pages, err := readManual(os.DirFS(filepath.Join(args[1], "docs")))
		if err != nil {
			return err
		}
		_, err = fmt.Println(strings.Join(slices.Compact(slices.Sorted(slices.Values(pages.shown(current)))), "\n"))
		return err
	}
	recorded, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	gone := missing(strings.Split(strings.TrimSpace(string(recorded)), "\n"), current)
	gone = slices.DeleteFunc(gone, func(line string) bool { return isHiddenCommand(args[1], line) || isHiddenFlag(args[1], line) })
	if len(gone) > 0 {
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
