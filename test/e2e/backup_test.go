//go:build long

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// TestBackupAndRestore loses west's control plane while its proxies keep running, and restores an outdated backup.
func TestBackupAndRestore(t *testing.T) {
	d, work := up(t, "--clusters", "2"), t.TempDir()
	file, passphrase, restored := filepath.Join(work, "west.backup"), filepath.Join(work, "passphrase"), filepath.Join(work, "data")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// reaches waits until east's requests to a service reach that many instances without a failure; 0 means that all fail.
	reaches := func(service string, instances int) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			c := d.call(t, "east", service+".shop.svc.clusterset.local:8080", "--count", "40", "--timeout", "2s")
			if instances == 0 && c.Failed == c.Requests || instances > 0 && c.Failed == 0 && len(c.ByInstance) == instances {
				return ""
			}
			return fmt.Sprintf("%s, want %d instances: %s", service, instances, c)
		})
	}
	check(os.WriteFile(passphrase, []byte("correct horse"), 0o600))
	d.isthmus(t, "west", "cluster", "backup", "--out", file, "--passphrase-file", passphrase)

	d.isthmus(t, "west", "service", "export", "payroll", "-n", "shop")
	d.fault(t, "kill", "west/reviews-v1-1/app")
	reaches("payroll", 1)
	reaches("reviews", 3)

	data := filepath.Join(d.dir, "west")
	restore := func(into string) result {
		return run(t, "", "cluster", "restore", "--from", file, "--passphrase-file", passphrase, "--data-dir", into)
	}
	if r := restore(data); r.code != 1 {
		t.Fatalf("a restore under a running control plane: exit %d\n%s", r.code, r.stderr)
	}
	d.fault(t, "kill", "west/controlplane")
	// The demo's proxies and logs share the control plane's directory, so the restored files are moved in.
	entries, err := os.ReadDir(data)
	check(err)
	for _, e := range entries {
		if !slices.Contains([]string{"log", "workload", "gateway"}, e.Name()) {
			check(os.RemoveAll(filepath.Join(data, e.Name())))
		}
	}
	if r := restore(restored); r.code != 0 {
		t.Fatalf("restore: exit %d\n%s", r.code, r.stderr)
	}
	entries, err = os.ReadDir(restored)
	check(err)
	for _, e := range entries {
		check(os.Rename(filepath.Join(restored, e.Name()), filepath.Join(data, e.Name())))
	}
	d.fault(t, "restore", "west/controlplane")
	reaches("payroll", 0)
	reaches("reviews", 3)

	d.fault(t, "restore", "west/reviews-v1-1/app")
	d.isthmus(t, "west", "service", "export", "payroll", "-n", "shop")
	reaches("reviews", 4)
	reaches("payroll", 1)
	d.isthmus(t, "west", "trust", "verify")
}
