//go:build integration

package federation

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh/health"
)

// TestCheckKept: who could not replace a lost authority is said before it is lost, and so is a log that was changed.
func TestCheckKept(t *testing.T) {
	find := func(c *cluster, id string) (out Check) {
		checks, _, err := c.core.Verify(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, check := range checks {
			if check.ID == id {
				out = check
			}
		}
		return out
	}
	if check := find(federation(t, "east")[0], "recovery"); check.Status != health.Warn || !strings.Contains(check.Hint, "backup") {
		t.Errorf("an authority on its own: %+v", check)
	}
	all := federation(t, "east", "west")
	east, west := all[0].core, all[1].core
	all[0].until("west's word that it holds the recovery file", func() bool { return len(east.Holders()) == 2 })
	all[1].until("the authority's log", func() bool { return west.Audit().Head() == east.Audit().Head() })
	for _, c := range all {
		for _, id := range []string{"recovery", "audit"} {
			if check := find(c, id); check.Status != health.OK {
				t.Errorf("%+v", check)
			}
		}
	}
	log := filepath.Join(all[1].dir, "audit", "entries")
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(log, text[bytes.IndexByte(text, '\n')+1:], 0o600); err != nil { // without its first entry
		t.Fatal(err)
	}
	if check := find(all[1], "audit"); check.Status != health.Fail || check.Hint == "" {
		t.Errorf("a changed log: %+v", check)
	}
}
