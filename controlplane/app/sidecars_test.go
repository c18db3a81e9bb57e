package app

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/inject"
)

// TestBare: who lacks a sidecar is named, with what to type.
func TestBare(t *testing.T) {
	if c := bareOf(inject.Missing{}); c.GetStatus() != "ok" {
		t.Errorf("no pods: %v", c)
	}
	c := bareOf(inject.Missing{
		Pods: []string{"pay/a", "shop/b", "shop/c", "shop/d", "shop/tools"}, Commands: []string{"kubectl one", "kubectl two"}, Alone: []string{"shop/tools"},
	})
	if want := "pods selected for injection are running without a sidecar: pay/a, shop/b, shop/c and 2 more"; c.GetStatus() != "warn" || c.GetMessage() != want {
		t.Errorf("%s %q, want %q", c.GetStatus(), c.GetMessage(), want)
	}
	if want := "kubectl one && kubectl two; recreate these pods manually, because no controller manages them: shop/tools"; c.GetHint() != want {
		t.Errorf("hint %q, want %q", c.GetHint(), want)
	}
}
