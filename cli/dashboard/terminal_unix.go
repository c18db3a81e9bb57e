//go:build unix

package dashboard

import (
	"os/signal"
	"syscall"
)

// ignoreBackgroundReads makes a read from the terminal fail in a background job, which would otherwise be stopped.
func ignoreBackgroundReads() { signal.Ignore(syscall.SIGTTIN) }
