package command

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

var errInterrupted = hint.Code(errors.New("interrupted"), exit.CodeInterrupted)

// interruptGrace is how long an interrupted command may take to report what it has done.
const interruptGrace = 250 * time.Millisecond

// Interruptible makes the first signal end a command even while it computes, or waits to write its output. The command's
// goroutine is then abandoned, so the command must need no cleanup, and the process must exit.
func Interruptible(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		result := make(chan error, 1)
		go func() { result <- run(c, args) }()
		select {
		case err := <-result:
			if c.Context().Err() == nil {
				return err
			}
		case <-c.Context().Done():
			select {
			case <-result:
			case <-time.After(interruptGrace):
			}
		}
		return errInterrupted
	}
	return c
}
