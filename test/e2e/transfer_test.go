//go:build long

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestTransferBesideAnOlderRelease moves the authority from east to west. Only the control plane of west runs this build, and
// everything else runs the previous release.
func TestTransferBesideAnOlderRelease(t *testing.T) {
	d := oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
	d.install(t, buildRelease(t, previousRelease(t)), "isthmus", "isthmus-controlplane", "isthmus-proxy", "isthmus-shop")
	defer d.isthmus(t, "demo", "down")
	if d.isthmus(t, "demo", "up", "--detach"); t.Failed() {
		return
	}
	// want runs this build's CLI until its exit code and output are as given.
	want := func(code int, text, cluster string, args ...string) {
		t.Helper()
		eventually(t, 2*time.Minute, func() string {
			command := exec.Command(bin("isthmus"), append(args, "--dir", d.dir, "--cluster", cluster)...)
			out, _ := command.CombinedOutput() // the exit code is checked
			if got := command.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), text) {
				return command.String() + ": " + command.ProcessState.String() + "\n" + string(out)
			}
			return ""
		})
	}
	d.install(t, bin(""), "isthmus-controlplane")
	d.isthmus(t, "demo", "fault", "kill", "west/controlplane")
	d.isthmus(t, "demo", "fault", "restore", "west/controlplane")
	want(77, "pass --yes", "east", "trust", "authority", "transfer", "west")
	want(0, `"authority":"west","term":2,`, "east", "trust", "authority", "transfer", "west", "--yes", "-o", "json")
	want(0, "authority west, document 2.", "north", "trust", "status")
	want(0, "transferred", "north", "trust", "audit", "--verify")

	// A rotation needs north's reports and a renewal of its intermediate CA, both at the new authority.
	want(0, "", "west", "trust", "rotate", "--yes", "--soak", "1s")
	want(0, "epoch 1", "north", "trust", "status")
	d.servesAll(t, "north")
	want(0, "", "east", "cluster", "leave", "--yes")
	want(0, "", "north", "trust", "verify")
}
