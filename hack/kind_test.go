//go:build integration

package hack

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestKindTrialLeavesTheUsersMachineAlone(t *testing.T) {
	const theirs = `case "$*" in ps*isthmus-west) echo 1234 ;; esac`
	for name, c := range map[string]struct{ verb, missing, docker, want, wantKind string }{
		"no Docker":           {"up", "docker", "", "error: docker is not installed", ""},
		"no kind":             {"up", "kind", "", "error: kind is not installed", ""},
		"Docker is stopped":   {"up", "", "exit 1", "error: Docker is not running", ""},
		"their cluster":       {"up", "", theirs, "error: the kind cluster isthmus-west exists", ""},
		"their cluster stays": {"down", "", theirs, "leaving the cluster isthmus-west", "delete cluster --name isthmus-east\n"},
	} {
		t.Run(name, func(t *testing.T) {
			root, bin := t.TempDir(), t.TempDir()
			err := os.CopyFS(filepath.Join(root, "hack/kind"), os.DirFS("kind"))
			for tool, script := range map[string]string{"docker": c.docker, "kind": `echo "$*" >>ran`, "kubectl": "", "go": ""} {
				if tool != c.missing {
					err = errors.Join(err, os.WriteFile(filepath.Join(bin, tool), []byte("#!/bin/sh\n"+script), 0o755))
				}
			}
			for _, tool := range []string{"dirname", "cat", "rm"} {
				path, missing := exec.LookPath(tool)
				err = errors.Join(err, missing, os.Symlink(path, filepath.Join(bin, tool)))
			}
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command("sh", filepath.Join(root, "hack/kind/kind.sh"), c.verb)
			cmd.Env = []string{"PATH=" + bin}
			out, err := cmd.CombinedOutput()
			if !strings.Contains(string(out), c.want) || (err != nil) != (c.verb == "up") {
				t.Errorf("got %v: %s\nwant %q", err, out, c.want)
			}
			if ran, _ := os.ReadFile(filepath.Join(root, "ran")); string(ran) != c.wantKind {
				t.Errorf("kind ran with %q, want %q", ran, c.wantKind)
			}
			if _, err := os.Stat(filepath.Join(root, ".cache")); err == nil {
				t.Error("the script left .cache")
			}
		})
	}
}
