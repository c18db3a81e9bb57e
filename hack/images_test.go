//go:build integration

package hack

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingBuildxIsNamedBeforeAnyBuild(t *testing.T) {
	for docker, missing := range map[string]bool{`[ "$1" = info ]`: true, `[ "$1" != build ]`: false} {
		bin := t.TempDir()
		// With this grep, the system is not Debian.
		for tool, script := range map[string]string{"docker": docker, "grep": "exit 1"} {
			if err := os.WriteFile(filepath.Join(bin, tool), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("sh", "release/images.sh", "--check")
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if (err != nil) != missing || strings.Contains(string(out), "hint: install docker-buildx") != missing {
			t.Errorf("with the docker %q: got %v and %q", docker, err, out)
		}
	}
}
