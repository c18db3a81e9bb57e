//go:build long

package release

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

// TestDockerfile builds the images with Buildah, and compares them with those of a build on Debian. It needs root and mmdebstrap.
func TestDockerfile(t *testing.T) {
	page, err := manual.Read("testdata/dockerfile.md")
	if err != nil {
		t.Fatal(err)
	}
	checkout, version := clone(t, "022")
	cmd := page.Command(t.Context())
	cmd.Dir, cmd.Stdout, cmd.Stderr = checkout, t.Output(), t.Output()
	cmd.Env = append(os.Environ(), "ISTHMUS_ENVOY=", "MAKEFLAGS=", "WORK="+t.TempDir(), "MANUAL_DOCS="+filepath.Join(checkout, "docs"),
		"BUILT="+version, "SYFT="+run(t, ".", "../../hack/release/tool.sh", "syft"),
		"OTHER_ARCH="+strings.NewReplacer("amd", "arm", "arm", "amd").Replace(runtime.GOARCH))
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS} // so that no mount remains
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
