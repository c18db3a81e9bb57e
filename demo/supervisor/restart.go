package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// gracePeriod is how long a component may take to exit after SIGTERM. It exceeds a proxy's default drain duration.
const gracePeriod = 40 * time.Second

// restart stops components gracefully and starts them again, one at a time, as a rolling restart does.
func (s *Supervisor) restart(ctx context.Context, c *cluster, list []*component) error {
	for _, co := range list {
		if err := c.thaw(co); err != nil {
			return err
		}
		if err := c.terminate(ctx, co); err != nil {
			return err
		}
		// SIGKILL after the grace period, and for any child that is left.
		if err := c.kill(co); err != nil {
			return err
		}
		if err := s.restore(ctx, c, []*component{co}); err != nil {
			return err
		}
	}
	return nil
}

// terminate sends SIGTERM and waits until the component exits or its grace period is over.
func (c *cluster) terminate(ctx context.Context, co *component) error {
	p := c.current(co)
	if p == nil {
		return nil
	}
	if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop %s/%s: %w", c.Name, co.Name, err)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-p.Done():
	case <-time.After(gracePeriod):
	}
	return nil
}
