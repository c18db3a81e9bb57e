//go:build !unix

package backup

import (
	"errors"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// Restore fails, because no control plane runs on this system.
func (a *Archive) Restore(string, bool, time.Time) error {
	return hint.Wrap(hint.Code(errors.New("a backup can be restored only on Linux"), "not_supported"), "run this command on the control plane's machine")
}
