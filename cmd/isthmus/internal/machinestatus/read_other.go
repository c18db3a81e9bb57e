//go:build !linux

package machinestatus

import (
	"context"

	"isthmus.dev/isthmus/internal/cli"
)

// Applies is false, because only Linux machines enroll.
func Applies(*cli.Globals) bool { return false }

// Read returns nothing.
func Read(context.Context, *cli.Globals) (Status, error) { return Status{}, nil }
