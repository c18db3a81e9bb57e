//go:build integration

package hack

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestStagesWithTheSameShapeShareALab(t *testing.T) {
	for _, c := range []struct{ why, before, stage, next, status, want string }{
		{"outside the gate", "", "test-kube-mesh", "", "0", "own"},
		{"between other shapes", "test-kube-lab", "test-kube-mesh", "test-kube-upgrade", "0", "own"},
		{"the first removes a stale lab", "test-kube-lab", "test-kube-install", "test-kube-guides", "0", "down kept"},
		{"the next passes it on", "test-kube-install", "test-kube-guides", "test-kube-mesh", "0", "kept"},
		{"the last removes it", "test-kube-incidents", "conformance-mcs", "conformance-gateway-api", "0", "kept down"},
		{"a failure removes it", "test-kube-install", "test-kube-guides", "test-kube-mesh", "1", "kept down"},
	} {
		// The commands that need root are replaced by ones that print what they would do.
		cmd := exec.CommandContext(t.Context(), "make", "--silent", "--assume-old=build", "--assume-old=kube-build", c.stage,
			"LAB_DOWN=echo down", `KUBE_TEST=sh -c '[ -n "$$KUBELAB_KEEP" ] && echo kept || echo own; exit `+c.status+`'`)
		cmd.Dir, cmd.Env = "..", append(os.Environ(), "MAKEFLAGS=", "KUBELAB_KEEP=", "PASSED_STAGE="+c.before, "NEXT_STAGE="+c.next)
		out, err := cmd.Output()
		if got := strings.Join(strings.Fields(string(out)), " "); got != c.want || (err == nil) != (c.status == "0") {
			t.Errorf("%s: got %q (error: %v), want %q", c.why, got, err, c.want)
		}
	}
}
