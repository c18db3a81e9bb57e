package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// addedList names the exported names that the next release adds on purpose.
const addedList = "hack/compat/added.txt"

// checkAdded fails unless the tree's list has exactly the exported names that the tree has and the release lacks.
func checkAdded(release, tree fs.FS) error {
	released, err := exportedNames(release)
	if err != nil {
		return err
	}
	current, err := exportedNames(tree)
	if err != nil {
		return err
	}
	text, err := fs.ReadFile(tree, addedList)
	if err != nil {
		return err
	}
	listed, unexplained := parseAdded(string(text))
	added := without(current, released)
	return errors.Join(
		problem(without(added, listed), "new exported names; unexport them, move them below an internal directory, or list them in"),
		problem(without(listed, added), "names that are released or no longer exist; remove them from"),
		problem(unexplained, "names without a reason; start their group with a comment in"),
	)
}

// parseAdded reads groups of names, one name a line. A blank line ends a group, and a comment gives its reason.
func parseAdded(text string) (listed, unexplained []string) {
	explained := false
	for line := range strings.Lines(text) {
		switch line = strings.TrimSpace(line); {
		case line == "":
			explained = false
		case line[0] == '#':
			explained = explained || strings.Trim(line, "# ") != ""
		default:
			listed = append(listed, line)
			if !explained {
				unexplained = append(unexplained, line)
			}
		}
	}
	return listed, unexplained
}

func without(names, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

func problem(names []string, message string) error {
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("%s %s:\n  %s", message, addedList, strings.Join(names, "\n  "))
}
