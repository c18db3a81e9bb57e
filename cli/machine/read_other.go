//go:build !linux

package machine

import (
	"context"

	"isthmus.dev/isthmus/cli/command"
)

// HasStatus is false, because only Linux machines enroll.
func HasStatus(*command.Globals) bool { return false }

// ReadStatus returns nothing.
func ReadStatus(context.Context, *command.Globals) (Status, error) { return Status{}, nil }
