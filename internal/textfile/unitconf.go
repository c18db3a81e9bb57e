package textfile

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// This file finds mistakes in the .conf files that give the package's systemd units their options.

// trailing matches a line that is no comment, and captures a comment at its end.
var trailing = regexp.MustCompile(`^\s*[^\s#;].*?[\s"']([#;].*?)\s*$`)

// CheckUnitSettings fails if the unit's options include a comment. systemd knows only comments that fill a line: it appends
// any other to the value, even to its last word.
func CheckUnitSettings() error { return check("/etc/isthmus", os.Getenv("ISTHMUS_OPTIONS")) }

func check(dir, options string) error {
	if !strings.ContainsAny(options, "#;") {
		return nil
	}
	unquoted := strings.NewReplacer(`"`, "", "'", "", `\`, "").Replace
	paths, _ := filepath.Glob(filepath.Join(dir, "*.conf")) // the pattern is valid
	for _, path := range paths {
		text, _ := os.ReadFile(path) // perhaps another unit's
		for i, line := range strings.Split(string(text), "\n") {
			if m := trailing.FindStringSubmatch(line); m != nil && strings.HasSuffix(unquoted(options), unquoted(m[1])) {
				err := fmt.Errorf("%s: line %d: systemd passes the comment %q on as arguments", path, i+1, m[1])
				return hint.Wrap(err, "move the comment to a line of its own")
			}
		}
	}
	return nil
}
