package rootschedule

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

const interval = 90 * day

// fake is a federation of three clusters, seen from one of them.
type fake struct {
	changed bell.Bell

	mu               sync.Mutex
	root             byte // the first byte of the active root CA's ID
	created          time.Time
	rotating, member bool
	connected        int
	blocked, failure error
	attempts         int
	log              []audit.Entry
	exposed          *membership.Exposure
	objection        error
	forced           bool // the rotation is
}

func locked[T any](f *fake, read func() T) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	return read()
}

func (f *fake) IsAuthority() bool       { return locked(f, func() bool { return !f.member }) }
func (f *fake) Connected() int          { return locked(f, func() int { return f.connected }) }
func (f *fake) Blocked(bool) error      { return locked(f, func() error { return f.blocked }) }
func (f *fake) AuditLog() []audit.Entry { return locked(f, func() []audit.Entry { return f.log }) }

func (f *fake) Document() *document.Sealed {
	f.mu.Lock()
	defer f.mu.Unlock()
	certificate := &x509.Certificate{NotBefore: f.created.Add(-ca.Backdate)}
	d := &document.Document{
		Roots:   []document.Root{{ID: mesh.RootID{f.root}, State: documentpb.Root_ACTIVE, Certificate: certificate}},
		Members: []document.Member{{Member: mesh.Member{Name: "east", Authority: true}}, {}, {}},
	}
	if f.rotating {
		d.Rotation = &rotation.Rotation{ID: "running", Forced: f.forced}
	}
	return &document.Sealed{Document: d}
}

// Rotate signals a change even if it fails, as the real one may.
func (f *fake) Rotate(context.Context) error {
	defer f.changed.Ring()
	return locked(f, func() error {
		f.attempts++
		f.rotating = f.failure == nil
		return f.failure
	})
}

func (f *fake) Record(_ context.Context, e audit.Entry) error {
	return locked(f, func() error { f.log = append(f.log, e); return nil })
}

func (f *fake) Watch(ctx context.Context) (documents, backups <-chan struct{}) {
	return f.changed.Watch(ctx), nil
}

func (f *fake) change(apply func()) {
	f.mu.Lock()
	apply()
	f.mu.Unlock()
	f.changed.Ring()
	synctest.Wait()
}

// end completes the rotation, or rolls it back.
func (f *fake) end(completed bool) {
	f.change(func() {
		next := f.root + 1
		if f.rotating = false; completed {
			f.root, f.created = next, time.Now()
		}
		id := mesh.RootID{next}.String()[:8]
		f.log = append(f.log, audit.Entry{Time: time.Now(), Action: audit.Rotation, Object: id, Detail: map[string]string{"phase": "idle"}})
	})
}

// harness runs a Schedule in fake time.
type harness struct {
	*fake
	t        *testing.T
	interval time.Duration
	schedule *Schedule
	stop     func()
}

func simulate(t *testing.T, age time.Duration, test func(*harness)) {
	synctest.Test(t, func(t *testing.T) {
		h := &harness{fake: &fake{created: time.Now().Add(-age), connected: 2}, t: t, interval: interval, stop: func() {}}
		defer func() { h.stop() }()
		test(h)
	})
}

// restart replaces the control plane, as a new leader or a new authority cluster does.
func (h *harness) restart() {
	h.stop()
	ctx, cancel := context.WithCancel(h.t.Context())
	s := New(Config{Interval: h.interval, Federation: h.fake, Log: slog.New(slog.DiscardHandler)})
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	h.schedule, h.stop = s, func() {
		cancel()
		if err := <-done; err != nil {
			h.t.Error(err)
		}
	}
}

// after lets time pass, and then checks the number of attempts so far and the result of the check.
func (h *harness) after(d time.Duration, attempts int, status health.Status, message string) {
	h.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	got, check := locked(h.fake, func() int { return h.attempts }), h.schedule.Checks(time.Now())[0]
	if got != attempts || check.Status != status || !strings.Contains(check.Message, message) {
		h.t.Fatalf("after %s: %d attempts and the check %+v, want %d and %s with %q", d, got, check, attempts, status, message)
	}
}

func TestRotatesAtTheRootsAgeDespiteRestarts(t *testing.T) {
	simulate(t, 0, func(h *harness) {
		for n := range 3 {
			h.restart()
			h.after(interval/2, n, health.OK, "every 90d")
			h.restart()
			h.after(interval/2-time.Second, n, health.OK, "every 90d")
			h.after(time.Second, n+1, health.OK, "in progress")
			h.after(2*interval, n+1, health.OK, "in progress")
			h.end(true)
		}
	})
}

func TestRollbackDelaysTheNextRotationAcrossRestarts(t *testing.T) {
	simulate(t, interval, func(h *harness) {
		h.restart()
		h.after(0, 1, health.OK, "in progress")
		h.end(false)
		h.after(time.Minute, 1, health.Warn, "cannot start: rotation 01000000 was rolled back")
		h.restart()
		h.after(maxHoldOff-2*time.Minute, 1, health.Warn, "overdue")
		if s := h.schedule.Status(time.Now()); !s.Overdue || time.Until(s.NextAttempt) != time.Minute {
			h.t.Errorf("got %+v, want an overdue rotation that starts in a minute", s)
		}
		h.after(time.Minute, 2, health.OK, "in progress")
	})
}

func TestFailuresBackOffAndAreAuditedOnce(t *testing.T) {
	simulate(t, interval, func(h *harness) {
		h.failure = errors.New("the vault is sealed")
		h.restart()
		h.after(30*time.Second, 1, health.Warn, "the vault is sealed; the next attempt is at")
		time.Sleep(day)
		synctest.Wait()
		attempts := locked(h.fake, func() int { return h.attempts })
		if log := h.AuditLog(); attempts < 24 || attempts > 40 || len(log) != 1 || log[0].Action != audit.Alarm {
			h.t.Errorf("%d attempts in a day and the audit log %v, want about one an hour and one alarm", attempts, log)
		}
		h.change(func() { h.failure = nil })
		h.after(retryMax, attempts+1, health.OK, "in progress")
	})
}

func TestMemberReportsOverdueAndRotatesOncePromoted(t *testing.T) {
	simulate(t, interval, func(h *harness) {
		h.member = true
		h.restart()
		h.after(tolerance, 0, health.OK, "due at")
		h.after(time.Second, 0, health.Warn, "overdue")
		h.change(func() { h.member = false })
		h.after(0, 1, health.OK, "in progress")
	})
}

func TestWaitsForMembers(t *testing.T) {
	simulate(t, interval, func(h *harness) {
		h.connected = 1
		h.restart()
		h.after(settle-time.Second, 0, health.Warn, "members to connect")
		h.change(func() { h.connected = 0 })
		h.after(time.Hour, 0, health.Warn, "members to connect")
		h.change(func() { h.connected = 1 })
		h.after(0, 1, health.OK, "in progress")
	})
}

func TestWarnsOfAMissingBackupBeforeTheRotationIsDue(t *testing.T) {
	simulate(t, 0, func(h *harness) {
		h.blocked = errors.New("there is no backup")
		h.restart()
		h.after(0, 0, health.Warn, "cannot start: there is no backup")
		h.after(interval+day, 0, health.Warn, "overdue")
		h.change(func() { h.blocked = nil })
		h.after(0, 1, health.OK, "in progress")
	})
}

func TestValidate(t *testing.T) {
	for d, valid := range map[time.Duration]bool{
		0: true, time.Hour: true, 5 * 365 * day: true, -time.Hour: false, 59 * time.Minute: false, 5*365*day + time.Hour: false,
	} {
		if err := Validate(d); (err == nil) != valid {
			t.Errorf("Validate(%s) = %v, want valid: %t", d, err, valid)
		}
	}
}
