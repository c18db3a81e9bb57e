// Package formattest tests the stores that carry a format marker.
package formattest

import (
	"strconv"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/dataformat"
)

// Store writes a marker (none if empty), opens the store as a control plane does, and returns the marker after that.
type Store func(t *testing.T, marker string) (string, error)

// Run checks that opening a store marks it with the current format, and that a newer or damaged marker is rejected and left unchanged.
func Run(t *testing.T, open Store) {
	t.Helper()
	current, newer := string(dataformat.Marker()), strconv.Itoa(dataformat.Newest+1)
	for _, c := range []struct{ why, before, after, code string }{
		{"a store without a marker", "", current, ""},
		{"an earlier format", "2", current, ""},
		{"a format that was raised on demand", "4", "4", ""},
		{"a newer format", newer, newer, "format_too_new"},
		{"a damaged marker", "three", "three", "format_unreadable"},
	} {
		after, err := open(t, c.before)
		if after != c.after || (err == nil) != (c.code == "") || err != nil && hint.CodeOf(err) != c.code {
			t.Errorf("%s: marker %q, error %v; want %q and code %q", c.why, after, err, c.after, c.code)
		}
	}
}
