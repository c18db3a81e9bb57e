package locate

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEnvoyOfTheInstallationPrecedesPath(t *testing.T) {
	root := t.TempDir()
	bin := filepath.Join(root, "bin")
	t.Setenv("PATH", filepath.Join(root, "path"))
	if got := envoyNear(bin); got != filepath.Join(bin, "envoy") {
		t.Errorf("without an Envoy: got %s, want the path beside the binary", got)
	}
	for _, dir := range []string{"path", "bin", ".tools", "libexec/isthmus"} {
		want := filepath.Join(root, dir, "envoy")
		if err := os.MkdirAll(filepath.Dir(want), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(want, nil, 0o755); err != nil {
			t.Fatal(err)
		}
		if got := envoyNear(bin); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
