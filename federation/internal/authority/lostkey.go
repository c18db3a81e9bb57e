package authority

import (
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rotation"
)

// rejoinSoak is the default of `isthmus trust rotate`.
const rejoinSoak = 10 * time.Second

// rotateAfterRejoin starts the rotation that a rejoin token requested, and returns how long there is nothing to do.
func (c *Controller) rotateAfterRejoin(a *membership.Authority, l *leader, now time.Time) time.Duration {
	if wait := l.retryRejoin.Sub(now); wait > 0 {
		return wait
	}
	member, err := a.RotationDue()
	if err == nil && member == "" {
		return time.Hour
	}
	if err == nil {
		_, err = c.Rotate(audit.User{}, rotation.Rotation{Soak: rejoinSoak})
	}
	if err == nil {
		err = a.RotationStarted()
	}
	if err != nil {
		c.config.Log.Error("cannot start the root CA rotation after a rejoin, retrying", "cluster", member, "err", err, "hint", hint.Of(err))
		l.retryRejoin = now.Add(time.Minute)
	}
	return 0
}
