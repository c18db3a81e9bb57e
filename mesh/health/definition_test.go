package health

import "testing"

func TestDefinitionsAreSortedAndUnique(t *testing.T) {
	previous := ""
	for _, d := range Definitions() {
		if d.ID <= previous {
			t.Errorf("checks.txt has %q after %q, want each ID once, in alphabetical order", d.ID, previous)
		}
		previous = d.ID
	}
}

func TestOnlyDeclaredChecksAreAdvice(t *testing.T) {
	for id, want := range map[string]bool{"recovery-file": true, "exporter-policies/shop": true, "peers": false, "of-a-newer-release": false} {
		if got := IsAdvice(id); got != want {
			t.Errorf("IsAdvice(%q) = %v, want %v", id, got, want)
		}
	}
}
