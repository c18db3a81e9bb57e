// Package rootschedule starts a root CA rotation when the active root CA reaches a certain age, and when proxies accept a
// CA key that was lost or that an evicted cluster had.
//
// It stores nothing. The reasons are in the federation document and the last attempt is in the audit log. Every member
// holds both, so a restarted control plane, a new leader and a new authority cluster all arrive at the same time.
package rootschedule

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

const (
	day = 24 * time.Hour
	// minInterval and maxInterval limit the interval. The upper limit leaves a root CA half of its lifetime.
	minInterval, maxInterval = time.Hour, ca.RootLife / 2
	// maxHoldOff is how long the schedule waits after a rollback, unless the interval is shorter. It gives an
	// operator who has aborted a rotation the time to remove the cause.
	maxHoldOff = 7 * day
	// exposedHoldOff is the same while a key is exposed.
	exposedHoldOff = day
	// settle is how long a new leader waits for all members to connect. Only a connected member's version can be checked.
	// It is also how long an eviction has to replace the recovery secret and start its rotation itself.
	settle = time.Minute
	// lookEvery is the longest sleep, because clocks are set and machines are suspended. memberPoll applies while members are missing.
	lookEvery, memberPoll = 10 * time.Minute, 2 * time.Second
	// retryMin and retryMax limit the pause after a rotation could not be started.
	retryMin, retryMax = time.Minute, time.Hour
)

// Validate checks the value of --root-rotation-interval. Zero means no schedule.
func Validate(interval time.Duration) error {
	if interval == 0 || interval >= minInterval && interval <= maxInterval {
		return nil
	}
	return hint.Wrapf(fmt.Errorf("--root-rotation-interval %s is out of range", model.Duration(interval)),
		"use a duration from %s to %s, such as 90d", model.Duration(minInterval), model.Duration(maxInterval))
}

// Federation is what a Schedule reads and controls.
type Federation interface {
	// Document returns the current federation document, or nil.
	Document() *document.Sealed
	// IsAuthority reports whether this cluster is the authority.
	IsAuthority() bool
	// Connected counts the other members that are connected.
	Connected() int
	// Exposed returns the key that needs a rotation, or nil.
	Exposed() *membership.Exposure
	// Blocked returns why a rotation is certain to fail. It changes nothing.
	Blocked(forced bool) error
	// Objection returns why a planned rotation that no user has requested would do harm. It queries the other members.
	Objection(ctx context.Context) error
	// Rotate starts a rotation as `isthmus trust rotate` does, for the user in ctx.
	Rotate(ctx context.Context) error
	// Force starts a forced rotation, or begins to end the planned one that is in its way.
	Force(ctx context.Context) error
	// AuditLog returns the federation's audit log, and Record appends to it.
	AuditLog() []audit.Entry
	Record(ctx context.Context, e audit.Entry) error
	// Watch returns channels that signal a new document and a new backup, until ctx ends.
	Watch(ctx context.Context) (documents, backups <-chan struct{})
}

// Config configures a Schedule. All fields but Interval are required.
type Config struct {
	// Interval is the age at which the active root CA is replaced. Zero means never.
	Interval   time.Duration
	Federation Federation
	Log        *slog.Logger
}

// Schedule runs on every member's leader, but starts rotations only on the authority cluster.
type Schedule struct {
	config Config
	delay  atomic.Pointer[delay] // written by Run; nil if nothing is in the way

	// Owned by Run.
	started time.Time
	failure *delay // of the last attempt
	retry   backoff.Backoff
}

// delay is why the next rotation cannot start on time. It is immutable.
type delay struct {
	err   error
	until time.Time // of the next attempt; zero: as soon as the cause is gone
}

// New returns a Schedule, which acts only while Run runs.
func New(c Config) *Schedule {
	return &Schedule{config: c, retry: backoff.Backoff{Min: retryMin, Max: retryMax}}
}

// Due returns when the active root CA is to be replaced. It is zero without a schedule or a federation.
func (s *Schedule) Due(d *document.Sealed) time.Time {
	if s.config.Interval == 0 || d == nil {
		return time.Time{}
	}
	signer := d.Order().Signer()
	root, ok := d.Root(signer[:])
	if !ok {
		return time.Time{}
	}
	return root.Certificate.NotBefore.Add(ca.Backdate + s.config.Interval)
}

// Run starts rotations until ctx ends.
func (s *Schedule) Run(ctx context.Context) error {
	s.started = time.Now()
	documents, backups := s.config.Federation.Watch(ctx)
	for ctx.Err() == nil {
		why, wait := s.step(ctx, time.Now())
		s.delay.Store(why)
		select {
		case <-ctx.Done():
		case <-documents:
		case <-backups:
		case <-time.After(min(wait, lookEvery)):
		}
	}
	return nil
}

// step starts a rotation if it is time. It returns what is in the way, and how long to sleep.
func (s *Schedule) step(ctx context.Context, now time.Time) (*delay, time.Duration) {
	f := s.config.Federation
	d, exposed := f.Document(), f.Exposed()
	forced := exposed != nil && exposed.Forced
	if d == nil || !f.IsAuthority() || exposed == nil && s.config.Interval == 0 || waitsFor(d.Rotation, forced) {
		s.failure = nil
		s.retry.Reset()
		return nil, lookEvery
	}
	if err := f.Blocked(forced); err != nil {
		return &delay{err: err}, lookEvery
	}
	due := s.Due(d)
	if forced {
		due = exposed.Since.Add(settle)
	} else if exposed != nil {
		due = now
	}
	if now.Before(due) {
		return nil, due.Sub(now)
	}
	for _, why := range []*delay{s.holdOff(d, exposed), s.failure} {
		if why != nil && now.Before(why.until) {
			return why, why.until.Sub(now)
		}
	}
	// A cluster that sees no other member may be a former authority that has not heard of its successor.
	if others, connected := len(d.Members)-1, f.Connected(); connected < others && (connected == 0 || now.Sub(s.started) < settle) {
		err := hint.Wrap(errors.New("it is waiting for the other members to connect"), "find unreachable members with isthmus cluster list")
		return &delay{err: err}, memberPoll
	}
	s.start(ctx, exposed)
	return s.failure, 0
}

// waitsFor reports whether r must end before the next rotation. A forced one does not wait for one that may never end.
func waitsFor(r *rotation.Rotation, forced bool) bool {
	return r != nil && (!forced || r.Forced || !r.Deadline.IsZero() && r.PauseAfter == rotation.Idle)
}

// holdOff delays the next rotation if the last one was rolled back, even if it was started manually. exposed may be nil.
func (s *Schedule) holdOff(d *document.Sealed, exposed *membership.Exposure) *delay {
	log := s.config.Federation.AuditLog()
	for _, e := range slices.Backward(log) {
		if e.Action != audit.Rotation || e.Detail["phase"] != rotation.Idle.String() {
			continue
		}
		if strings.HasPrefix(d.Order().Signer().String(), e.Object) { // a rotation is named after its new root CA
			return nil
		}
		pause := min(s.config.Interval, maxHoldOff)
		if exposed != nil {
			first := log[slices.IndexFunc(log, func(o audit.Entry) bool { return o.Action == audit.Rotation && o.Object == e.Object })]
			// An eviction itself rolls back the rotation that it finds.
			if e.Time.Before(exposed.Since) || exposed.Forced && first.Time.Before(exposed.Since) {
				return nil
			}
			pause = exposedHoldOff
		}
		err := fmt.Errorf("rotation %s was rolled back at %s", e.Object, stamp(e.Time))
		return &delay{
			err:   hint.Wrap(err, "isthmus trust audit shows who aborted it; remove the cause, then run "+command(exposed)),
			until: e.Time.Add(pause),
		}
	}
	return nil
}

// command is how a user starts the rotation. exposed may be nil.
func command(exposed *membership.Exposure) string {
	if exposed != nil && exposed.Root {
		return "isthmus trust rotate --force --deadline 5m"
	}
	return "isthmus trust rotate"
}

// rotate starts the rotation for exposed, or the scheduled one if that is nil.
func (s *Schedule) rotate(ctx context.Context, exposed *membership.Exposure) error {
	f := s.config.Federation
	switch {
	case exposed == nil:
	case exposed.Forced:
		return f.Force(ctx)
	default:
		if err := f.Objection(ctx); err != nil {
			return err
		}
	}
	return f.Rotate(ctx)
}

// start makes one attempt. Only the first of several failures is written to the audit log.
func (s *Schedule) start(ctx context.Context, exposed *membership.Exposure) {
	reason := "schedule:" + model.Duration(s.config.Interval).String()
	if exposed != nil && exposed.Root {
		reason = "eviction:" + string(exposed.Cluster)
	} else if exposed != nil {
		reason = "rejoin:" + string(exposed.Cluster)
	}
	ctx = audit.WithUser(ctx, audit.User{Name: reason, Verified: true})
	s.config.Log.Info("starting a root CA rotation", "reason", reason)
	err := s.rotate(ctx, exposed)
	if err == nil || ctx.Err() != nil {
		s.failure = nil
		return
	}
	s.config.Log.Warn("cannot start a root CA rotation", "reason", reason, "err", err, "hint", hint.Of(err))
	if s.failure == nil {
		alarm := audit.Entry{Action: audit.Alarm, Object: checkID, Detail: map[string]string{"message": err.Error()}}
		if err := s.config.Federation.Record(ctx, alarm); err != nil {
			s.config.Log.Error("cannot write an alarm to the audit log", "err", err)
		}
	}
	s.failure = &delay{err: err, until: time.Now().Add(s.retry.Next())}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
