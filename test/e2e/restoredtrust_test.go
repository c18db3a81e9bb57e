//go:build long

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRestoredAuthorityDeniesMembersUntilConfirmed(t *testing.T) {
	d, work := up(t, "--clusters", "2"), t.TempDir()
	must := absence{T: t}.must
	file, passphrase, restored := filepath.Join(work, "backup"), filepath.Join(work, "passphrase"), filepath.Join(work, "data")
	// servedBy waits until east's requests reach exactly the given clusters without a failure.
	servedBy := func(clusters ...string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			for _, to := range []string{"east", "west"} {
				c := d.call(t, "east", map[string]string{"east": "ratings", "west": "ledger"}[to]+domain, "--count", "10", "--timeout", "2s",
					"--protocol", map[string]string{"east": "http", "west": "tcp"}[to])
				if reached := c.Failed == 0 && c.ByCluster[to] > 0; reached != slices.Contains(clusters, to) {
					return c.String()
				}
			}
			return ""
		})
	}
	servedBy("east", "west")
	must(os.WriteFile(passphrase, []byte("correct horse"), 0o600))
	d.isthmus(t, "east", "cluster", "backup", "--out", file, "--passphrase-file", passphrase)
	d.fault(t, "kill", "east/controlplane")
	r := run(t, "", "cluster", "restore", "--from", file, "--passphrase-file", passphrase, "--data-dir", restored)
	if r.code != 0 || !strings.Contains(r.stderr, "member west") || !strings.Contains(r.stderr, "isthmus cluster confirm") {
		t.Fatalf("restore: exit %d\n%s", r.code, r.stderr)
	}
	// The demo's proxies and logs share the control plane's directory.
	data := filepath.Join(d.dir, "east")
	entries, err := os.ReadDir(data)
	must(err)
	for _, e := range entries {
		if !slices.Contains([]string{"log", "workload", "gateway", "ingress"}, e.Name()) {
			must(os.RemoveAll(filepath.Join(data, e.Name())))
		}
	}
	entries, err = os.ReadDir(restored)
	must(err)
	for _, e := range entries {
		must(os.Rename(filepath.Join(restored, e.Name()), filepath.Join(data, e.Name())))
	}
	d.fault(t, "restore", "east/controlplane")
	// A new sidecar has only what the backup knows.
	newcomer := func() string {
		r := d.try(t, "east", "", "workload", "run", "--name", "newcomer", "-n", "shop", "--", "sh", "-c",
			`curl -sf -m 5 -o /dev/null ratings`+domain+`:8080 && echo east; getent hosts ledger`+domain+` >/dev/null && echo west; true`)
		return strings.Join(strings.Fields(r.stdout), " ")
	}
	reaches := func(want string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if got := newcomer(); got != want {
				return "a new workload reaches: " + got
			}
			return ""
		})
	}
	reaches("east")
	// The call names its port, which the restored control plane cannot look up.
	c := d.call(t, "east", "ledger"+domain+":7000", "--protocol", "tcp", "--rps", "10", "--count", "150", "--timeout", "2s")
	if c.Failed > 0 {
		t.Errorf("a running workload, before the confirmation: %s", c)
	}
	d.isthmus(t, "east", "cluster", "confirm", "--yes")
	servedBy("east", "west")
	reaches("east west")
}
