package admin

import (
	"context"
	"log/slog"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority/rootschedule"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// ScheduledTrust is a Trust that also rotates the root CA on a schedule.
type ScheduledTrust struct {
	Trust
	Schedule *rootschedule.Schedule
}

// WithSchedule adds a schedule, which the caller must run.
func (r Trust) WithSchedule(interval time.Duration, log *slog.Logger) ScheduledTrust {
	return ScheduledTrust{r, rootschedule.New(rootschedule.Config{Interval: interval, Federation: scheduled{r}, Log: log})}
}

// TrustStatus adds the schedule to Trust.TrustStatus.
func (r ScheduledTrust) TrustStatus(ctx context.Context, q *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error) {
	out, err := r.Trust.TrustStatus(ctx, q)
	if err != nil {
		return out, err
	}
	now := time.Now()
	if status := r.Schedule.Status(now); status != nil {
		out.Schedule = &adminpb.TrustSchedule{
			IntervalSeconds: int64(status.Interval.Seconds()), DueUnix: status.Due.Unix(), NextAttemptUnix: unix(status.NextAttempt),
			Overdue: status.Overdue,
		}
	}
	for _, c := range r.Schedule.Checks(now) {
		if c.Status != health.OK {
			out.Alarms = append(out.Alarms, &adminpb.TrustAlarm{Code: c.ID, Message: c.Message, Hint: c.Hint})
		}
	}
	return out, nil
}

// scheduled implements rootschedule.Federation.
type scheduled struct{ Trust }

func (s scheduled) Document() *document.Sealed { return s.Membership().Roster().Current() }
func (s scheduled) IsAuthority() bool          { return s.Membership().IsAuthority() }
func (s scheduled) AuditLog() []audit.Entry    { return s.Audit().Since(0) }

func (s scheduled) Connected() int {
	self, _ := s.Membership().Self()
	n := 0
	for name := range s.Reports() {
		if name != self {
			n++
		}
	}
	return n
}

func (s scheduled) Exposed() *membership.Exposure { return s.Membership().Exposed(s.AuditLog) }

func (s scheduled) Blocked(forced bool) error {
	authority := s.Membership().Authority()
	if err := s.Membership().Suspended(); err != nil || authority == nil {
		return err
	}
	// The eviction that forces a rotation has itself changed the passphrase.
	if err := s.Membership().Unclaimed(); !forced && hint.CodeOf(err) == membership.CodeNotHeld {
		return err
	}
	return authority.CheckKept(forced)
}

func (s scheduled) Objection(ctx context.Context) error {
	if authority := s.Membership().Authority(); authority != nil {
		if err := authority.CheckKeyStays(); err != nil {
			return err
		}
	}
	return s.Certifier().CheckRotation(ctx)
}

// forcedDeadline is how long the forced rotation of an eviction waits for unreachable clusters and proxies.
const forcedDeadline = 5 * time.Minute

func (s scheduled) Force(ctx context.Context) error {
	user, deadline := audit.UserFrom(ctx), time.Now().Add(forcedDeadline).Truncate(time.Second)
	if d := s.Document(); d != nil && d.Order().Abortable() && !d.Rotation.Forced {
		if err := s.AbortAs(user); err != nil {
			return err
		}
	}
	if d := s.Document(); d != nil && d.Rotation != nil {
		return s.ResumeAs(user, deadline) // the schedule starts the forced one afterwards
	}
	_, err := s.beginRotation(ctx, &adminpb.RotateRootRequest{Forced: true, DeadlineUnix: deadline.Unix()})
	return err
}

// Rotate does not roll back if no member takes the recovery file at once, as the command does to give its user an answer.
// The first gate waits for a holder.
func (s scheduled) Rotate(ctx context.Context) error {
	_, err := s.beginRotation(ctx, &adminpb.RotateRootRequest{})
	return err
}

func (s scheduled) Watch(ctx context.Context) (documents, backups <-chan struct{}) {
	return s.Membership().Roster().Watch(ctx), s.Membership().Guarded(ctx)
}
