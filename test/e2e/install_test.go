//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestInstalledTreeRunsTheDemo uses nothing of the checkout: no ISTHMUS_ENVOY, no .tools, and no shop.
func TestInstalledTreeRunsTheDemo(t *testing.T) {
	t.Parallel()
	prefix, dir := filepath.Join(t.TempDir(), "with space"), filepath.Join(t.TempDir(), "demo")
	if out, err := exec.Command("make", "-C", "../..", "--assume-old=build", "install", "PREFIX="+prefix).CombinedOutput(); err != nil {
		t.Fatalf("make install: %v\n%s", err, out)
	}
	if err := os.Remove(filepath.Join(prefix, "bin", "isthmus-shop")); err != nil {
		t.Fatal(err)
	}
	isthmus := func(args ...string) (string, error) {
		cmd := exec.Command(filepath.Join(prefix, "bin", "isthmus"), append(args, "--dir", dir)...)
		cmd.Dir, cmd.Env = prefix, append(os.Environ(), "ISTHMUS_ENVOY=")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	t.Cleanup(func() {
		if out, err := isthmus("demo", "down"); err != nil {
			t.Errorf("demo down: %v\n%s", err, out)
		}
	})
	if out, err := isthmus("demo", "up", "--detach", "--clusters", "1"); err == nil || !strings.Contains(out, "--no-app") || strings.Contains(out, "make ") {
		t.Errorf("the demo without its shop: %v\n%s\nwant an error that suggests --no-app", err, out)
	}
	if out, err := isthmus("demo", "up", "--detach", "--clusters", "1", "--no-app"); err != nil {
		t.Errorf("demo up --no-app: %v\n%s", err, out)
	}
}
