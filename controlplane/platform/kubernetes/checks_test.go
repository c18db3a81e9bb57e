package kubernetes

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/inject"
)

// TestBare: who lacks a sidecar is named, with what to type.
func TestBare(t *testing.T) {
	if c := bareOf(inject.Missing{}); c.Status != "ok" {
		t.Errorf("no pods: %v", c)
	}
	c := bareOf(inject.Missing{
		Pods: []string{"pay/a", "shop/b", "shop/c", "shop/d", "shop/tools"}, Commands: []string{"kubectl one", "kubectl two"}, Alone: []string{"shop/tools"},
	})
	if want := "pods selected for injection are running without a sidecar: pay/a, shop/b, shop/c and 2 more"; c.Status != "warn" || c.Message != want {
		t.Errorf("%s %q, want %q", c.Status, c.Message, want)
	}
	if want := "kubectl one && kubectl two; recreate these pods manually, because no controller manages them: shop/tools"; c.Hint != want {
		t.Errorf("hint %q, want %q", c.Hint, want)
	}
}
