package story

import (
	"fmt"
	"strings"
	"testing"
)

// heard is a round in which these CLUSTER/INSTANCEs were connected.
func heard(names ...string) map[sidecar]bool {
	round := map[sidecar]bool{}
	for _, n := range names {
		cluster, instance, _ := strings.Cut(n, "/")
		round[sidecar{cluster, instance}] = true
	}
	return round
}

func TestPresence(t *testing.T) {
	all := heard("east/a", "west/a", "west/b", "west/c", "west/d")
	east := heard("east/a")
	for _, tc := range []struct {
		reason string
		rounds []map[sidecar]bool
		want   string // the lines of all rounds
	}{
		{"the first round is no news", []map[sidecar]bool{all, all}, ""},
		{"two rounds missed may be a busy machine", []map[sidecar]bool{all, east, east, all}, ""},
		{"a cluster that dies is one line", []map[sidecar]bool{all, east, east, east, east}, "- west: 4 sidecars stopped reporting"},
		{"few are named", []map[sidecar]bool{heard("east/a", "west/b", "west/a"), east, east, east}, "- west: the sidecars of a, b stopped reporting"},
		{"one is named, when no more follow", []map[sidecar]bool{east, heard("east/a", "east/mine"), heard("east/a", "east/mine")}, "+ east: the sidecar of mine started reporting"},
		{"those that come up one by one are one line", []map[sidecar]bool{
			east, heard("east/a", "west/a"), heard("east/a", "west/a", "west/b", "west/c"), all, all}, "+ west: 4 sidecars started reporting"},
	} {
		var p presence
		var got []string
		for _, round := range tc.rounds {
			got = append(got, p.step(round)...)
		}
		if text := strings.TrimSpace(strings.Join(got, "\n")); text != tc.want {
			t.Errorf("%s: %q, want %q (%s)", tc.reason, text, tc.want, fmt.Sprint(tc.rounds))
		}
	}
}
