package envoy

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/mesh/traffic"
)

// TestMerged: everybody gets at least the calls that they want.
func TestMerged(t *testing.T) {
	keys := traffic.WakeAt[traffic.Source]
	k := &Runtime{}
	k.Set("logs", Switches{keys.Share: 100, keys.Status: 500, "tracing.random_sampling": 1})
	k.Set("tap", Switches{keys.Share: 10_000, keys.Status: 400, keys.Milliseconds: 50})
	k.Set("other", Switches{keys.Share: 1, keys.Status: 503, keys.Milliseconds: 80})
	all := Switches{keys.Share: 10_000, keys.Status: 400, keys.Milliseconds: 50, "tracing.random_sampling": 1}
	if d := cmp.Diff(all, k.Merged()); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	k.Set("tap", nil)
	k.Set("other", nil)
	less := Switches{keys.Share: 100, keys.Status: 500, "tracing.random_sampling": 1}
	if d := cmp.Diff(less, k.Merged()); d != "" {
		t.Errorf("two are gone (-want +got)\n%s", d)
	}
	if got, want := difference(all, less), keys.Share+"=100&"+keys.Status+"=500&"+keys.Milliseconds+"="; got != want {
		t.Errorf("Envoy is told %q, want %q", got, want)
	}
	if got := difference(less, less); got != "" {
		t.Errorf("Envoy is told %q though nothing changes", got)
	}
}
