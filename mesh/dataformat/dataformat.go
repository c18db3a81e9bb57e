// Package dataformat versions what a control plane stores. An older release that ignored newer data could drop a policy
// and so allow what it denies; with a version it refuses to start instead.
package dataformat

import (
	"fmt"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// Current is the format that this release writes. It reads every earlier one. Raise it when a release stores something
// that the previous one would misread or ignore; docs/reference/compatibility.md lists the formats.
const Current = 3

// KeyReferences is the format of a store that has held a reference to an external root CA key. Other stores keep the
// format Current, so that their clusters can still roll back.
const KeyReferences = 4

// Tunnels is the format of an authority cluster whose federation has had a member behind a hub. An earlier release would drop
// the tunnels from the next federation document.
const Tunnels = 5

// Newest is the highest format that this release reads.
const Newest = max(Current, KeyReferences, Tunnels)

// Name is that of the file, key or Secret entry that holds a store's format, as a decimal number.
const Name = "format"

// Marker returns what a store of the current format holds under [Name].
func Marker() []byte { return MarkerOf(Current) }

// MarkerOf returns what a store of the given format holds under [Name].
func MarkerOf(format int) []byte { return []byte(strconv.Itoa(format) + "\n") }

// Check reads a store's marker, which is nil for a new store and for formats 1 and 2. It reports whether the marker
// must be written, and fails if this release must not use the store. where names the store for the user.
func Check(where string, marker []byte) (outdated bool, err error) {
	format, err := Parse(where, marker)
	return err == nil && format < Current, err
}

// Parse is Check, but returns the store's format, or 0 if it has no marker.
func Parse(where string, marker []byte) (int, error) {
	if marker == nil {
		return 0, nil
	}
	switch format, err := strconv.Atoi(strings.TrimSpace(string(marker))); {
	case err != nil || format < 1:
		return 0, hint.Wrap(hint.Code(fmt.Errorf("%s has the data format %.20q, expected a number", where, marker), "format_unreadable"),
			"restore it from a backup")
	case format > Newest:
		err := fmt.Errorf("%s has data format %d, and this release supports up to %d", where, format, Newest)
		return 0, hint.Wrap(hint.Code(err, "format_too_new"),
			"run the newer release that wrote the data, or restore a backup from before the upgrade; nothing was changed")
	default:
		return format, nil
	}
}
