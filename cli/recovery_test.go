package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitOnKubernetesWritesTheRecoveryFileLocally(t *testing.T) {
	socket, _ := startFake(t, t.TempDir())
	p, dir := &platform{socket: socket}, t.TempDir()
	t.Chdir(dir)
	command := []string{"--context", "east", "cluster", "init", "east", "--federation", "mesh.example.com"}
	file := filepath.Join(dir, "isthmus-recovery-mesh.example.com.age")
	out, errs, code := p.in(t, command...)
	if data, err := os.ReadFile(file); code != 0 || string(data) != "sealed\n" || !strings.Contains(out, file) {
		t.Errorf("exit %d, file %q (%v):\n%s%s", code, data, err, out, errs)
	}
	out, errs, code = p.in(t, append(command, "--recovery-file", "missing/recovery.age")...)
	if code != 0 || !strings.Contains(out, "correct horse") || strings.Contains(out, "recovery file:") || !strings.Contains(errs, "trust authority backup") {
		t.Errorf("with an unwritable file: exit %d, want the passphrase and a warning:\n%s%s", code, out, errs)
	}
}
