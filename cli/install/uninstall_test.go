package install

import "testing"

func TestUninstallAsksOnlyWhenNeeded(t *testing.T) {
	for _, c := range []struct {
		reason                          string
		purge, sidecars, terminal, asks bool
	}{
		{"a person with sidecars", false, true, true, true},
		{"a script with sidecars", false, true, false, false},
		{"a person without sidecars", false, false, true, false},
		{"keys are at stake", true, false, false, true},
	} {
		if got := confirmation(c.purge, c.sidecars, c.terminal); (got != "") != c.asks {
			t.Errorf("%s: got %q, want a question: %v", c.reason, got, c.asks)
		}
	}
}
