package rootschedule

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/common/model"

	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	checkID = "rotation-schedule"
	// tolerance is how late a rotation may start before it is overdue. The alert IsthmusRotationOverdue has it too.
	tolerance = time.Hour
)

// Status is the state of a schedule.
type Status struct {
	Interval time.Duration
	Due      time.Time
	// NextAttempt is zero unless the rotation is due and has to wait until a known time.
	NextAttempt time.Time
	// Overdue is false during a rotation, which has its own check.
	Overdue bool
	Check   health.Check
}

// Status returns nil without a schedule or a federation.
func (s *Schedule) Status(now time.Time) *Status {
	d := s.config.Federation.Document()
	due := s.Due(d)
	if due.IsZero() {
		return nil
	}
	out := &Status{Interval: s.config.Interval, Due: due, Check: health.Check{ID: checkID, Status: health.OK}}
	check := &out.Check
	if d.Rotation != nil {
		check.Message = fmt.Sprintf("rotation %s is in progress", d.Rotation.ID)
		return out
	}
	check.Message = fmt.Sprintf("the root CA is rotated every %s; the next rotation is due at %s", model.Duration(out.Interval), stamp(due))
	if out.Overdue = now.Sub(due) > tolerance; out.Overdue {
		check.Status, check.Message = health.Warn, "the scheduled root CA rotation has been overdue since "+stamp(due)
		check.Hint = fmt.Sprintf("run isthmus check on the authority cluster (%s), and make sure that it has the Helm value "+
			"rootCA.rotationInterval or the flag --root-rotation-interval", d.Authority().Name)
	}
	why := s.delay.Load()
	if why == nil {
		return out
	}
	if !out.Overdue {
		check.Message = fmt.Sprintf("the root CA rotation that is due at %s cannot start", stamp(due))
	}
	check.Status, check.Message = health.Warn, check.Message+": "+why.err.Error()
	check.Hint = cmp.Or(hint.Of(why.err), "remove the cause, then run isthmus trust rotate or wait for the next attempt")
	if out.NextAttempt = why.until; !why.until.IsZero() {
		check.Message += "; the next attempt is at " + stamp(why.until)
	}
	return out
}

// Checks returns the schedule's part of `isthmus check`.
func (s *Schedule) Checks(now time.Time) []health.Check {
	if status := s.Status(now); status != nil {
		return []health.Check{status.Check}
	}
	return nil
}
