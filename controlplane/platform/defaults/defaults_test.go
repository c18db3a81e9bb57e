package defaults

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMarkGivesThePreviousReleaseTheCurrentDefaults(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "defaults", "generation")
	for _, before := range []string{"", "1\n", "3\n", "4\n"} {
		if before != "" {
			if err := os.WriteFile(file, []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := Mark(dir, nil); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(file); string(got) != "4\n" {
			t.Errorf("after %q, the marker is %q (%v), want 4", before, got, err)
		}
	}
}
