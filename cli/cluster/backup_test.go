package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/mesh/dataformat"
)

func TestBackupAndRestoreCommands(t *testing.T) {
	var plain bytes.Buffer
	archive := backup.Archive{Manifest: backup.Manifest{Format: dataformat.Current, Cluster: "west"}, Registry: []byte("[]"), Files: map[string][]byte{"trust/key": []byte("key")}}
	if err := archive.Encode(&plain); err != nil {
		t.Fatal(err)
	}
	quick, err := backup.Encrypt(plain.Bytes(), "right", 1)
	if err != nil {
		t.Fatal(err)
	}
	socket := clitest.Serve(t, map[string]any{"BackupCluster": &adminpb.BackupClusterPart{Data: plain.Bytes()}})
	t.Chdir(t.TempDir())
	for name, data := range map[string][]byte{"right": []byte("right\n"), "wrong": []byte("wrong"), "quick": quick, "cut": quick[:len(quick)-1]} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"backup --out f", 64, "--passphrase-file is required"},
		{"backup --out f --passphrase-file right --context east", 1, "isthmus.dev/state"},
		{"backup --out f --passphrase-file right -o json --admin " + socket, 0, `"cluster":"west"`},
		{"restore --from quick --passphrase-file wrong --data-dir never -o json", 1, "wrong_passphrase"},
		{"restore --from cut --passphrase-file right --data-dir never -o json", 1, "backup_damaged"},
		{"restore --from missing --passphrase-file right --data-dir never -o json", 1, "unreadable_file"},
		{"restore --from quick --passphrase-file right --data-dir never --credential c", 64, "--data-dir"},
		{"restore --from f --passphrase-file right --data-dir data", 0, "restored cluster west"},
		{"restore --from quick --passphrase-file right --data-dir data -o json", 1, "not_empty"},
	} {
		stdout, stderr, code := clitest.Run(t, Commands, append([]string{"cluster"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", c.args, code, c.code, c.want, stdout, stderr)
		}
	}
	if key, err := os.ReadFile(filepath.Join("data", "trust", "key")); string(key) != "key" {
		t.Errorf("restored %q: %v", key, err)
	}
	if _, err := os.Stat("never"); err == nil {
		t.Error("a rejected restore created its directory")
	}
}
