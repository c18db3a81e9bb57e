package rootschedule

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/common/model"

	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

const (
	checkID = "rotation-schedule"
	// tolerance is how late a rotation may start before it is overdue. The alert IsthmusRotationOverdue has it too.
	tolerance = time.Hour
	// exposedFor is how long a key may be exposed before every member warns. A trust-domain link delays a rotation by half of it.
	exposedFor = 10 * time.Minute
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
	if exposed := s.config.Federation.Exposed(); exposed != nil {
		return []health.Check{s.checkExposure(exposed, now)}
	}
	if status := s.Status(now); status != nil {
		return []health.Check{status.Check}
	}
	return nil
}

// checkExposure reports on the rotation that retires an exposed key.
func (s *Schedule) checkExposure(exposed *membership.Exposure, now time.Time) health.Check {
	check := health.Check{ID: checkID, Status: health.Warn}
	d, why := s.config.Federation.Document(), s.delay.Load()
	switch {
	case why != nil:
		check.Message = fmt.Sprintf("%s, and the root CA rotation cannot start: %v", exposed, why.err)
		check.Hint = cmp.Or(hint.Of(why.err), "remove the cause, then wait for the next attempt or run "+command(exposed))
		if !why.until.IsZero() {
			check.Message += "; the next attempt is at " + stamp(why.until)
		}
	case d == nil || now.Sub(exposed.Since) < exposedFor:
		check.Status, check.Message = health.OK, fmt.Sprintf("%s; the authority cluster is rotating the root CA to end that", exposed)
	case d.Rotation != nil:
		check.Message = fmt.Sprintf("%s, and rotation %s has not ended that yet", exposed, d.Rotation.ID)
		check.Hint = fmt.Sprintf("see what it waits for on the authority cluster (%s): isthmus trust status", d.Authority().Name)
	default:
		check.Message = fmt.Sprintf("%s, and no root CA rotation has started", exposed)
		check.Hint = fmt.Sprintf("on the authority cluster (%s), find the cause with isthmus check, or run %s",
			d.Authority().Name, command(exposed))
	}
	return check
}
