//go:build long

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestSharedDashboard signs users with different permissions in to `isthmus dashboard serve`, in Chromium and by a real
// OIDC provider. The script starts the provider, the control plane and the dashboard on loopback.
func TestSharedDashboard(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(root+"/hack/web.sh", "--install").CombinedOutput(); err != nil {
		t.Fatalf("install the browser: %v\n%s", err, out)
	}
	script := exec.CommandContext(t.Context(), root+"/hack/node.sh", "node", "tour/shared.ts")
	script.Dir, script.Env = root+"/dashboard/web", append(os.Environ(), "ISTHMUS="+bin("isthmus"))
	out, err := script.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}
