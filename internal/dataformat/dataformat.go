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

// Name is that of the file, key or Secret entry that holds a store's format, as a decimal number.
const Name = "format"

// Marker returns what a store of the current format holds under [Name].
func Marker() []byte { return []byte(strconv.Itoa(Current) + "\n") }

// Check reads a store's marker, which is nil for a new store and for formats 1 and 2. It reports whether the marker
// must be written, and fails if this release must not use the store. where names the store for the user.
func Check(where string, marker []byte) (outdated bool, err error) {
	if marker == nil {
		return true, nil
	}
	switch format, err := strconv.Atoi(strings.TrimSpace(string(marker))); {
	case err != nil || format < 1:
		return false, hint.Wrap(hint.Code(fmt.Errorf("%s has the data format %.20q, expected a number", where, marker), "format_unreadable"),
			"restore it from a backup")
	case format > Current:
		err := fmt.Errorf("%s has data format %d, and this release supports up to %d", where, format, Current)
		return false, hint.Wrap(hint.Code(err, "format_too_new"),
			"run the newer release that wrote the data, or restore a backup from before the upgrade; nothing was changed")
	default:
		return format < Current, nil
	}
}
