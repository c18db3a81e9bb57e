package arch_test

import (
	"errors"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/version"
)

func TestRolloutCodeHasNotExpired(t *testing.T) {
	const mark = `// until: ([0-9]+)`
	marked, err := exec.CommandContext(t.Context(), "git", "-C", root, "grep", "--untracked", "-nE", mark, "--", "*.go", "*.proto").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 1) { // 1: there is none
		t.Fatal(err)
	}
	number := regexp.MustCompile(mark)
	for line := range strings.Lines(string(marked)) {
		if until, err := strconv.Atoi(number.FindStringSubmatch(line)[1]); err != nil || until <= version.Release {
			t.Errorf("delete this code, which release %d does not need: %s", version.Release, line)
		}
	}
}
