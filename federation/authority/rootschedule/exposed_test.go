package rootschedule

import (
	"context"
	"errors"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh/health"
)

func (f *fake) Exposed() *membership.Exposure {
	return locked(f, func() *membership.Exposure { return f.exposed })
}

func (f *fake) Objection(context.Context) error {
	return locked(f, func() error { return f.objection })
}

func (f *fake) Force(ctx context.Context) error {
	f.mu.Lock()
	f.forced = true
	f.mu.Unlock()
	return f.Rotate(ctx)
}

// expose simulates a federation without a schedule in which a key is exposed from now on.
func expose(t *testing.T, e membership.Exposure, test func(*harness)) {
	simulate(t, 0, func(h *harness) {
		e.Cluster, e.Since = "west", time.Now()
		h.interval, h.exposed = 0, &e
		test(h)
	})
}

func TestLostKeyIsRetiredAfterTheRotationUnderWay(t *testing.T) {
	expose(t, membership.Exposure{}, func(h *harness) {
		h.rotating = true
		h.restart()
		h.after(time.Minute, 0, health.OK, "is rotating")
		h.after(exposedFor, 0, health.Warn, "rotation running has not ended that yet")
		h.end(true) // its new root CA has certified the lost key too
		h.after(0, 1, health.Warn, "has not ended that yet")
		h.change(func() { h.exposed = nil })
		h.end(true)
		time.Sleep(day)
		if got := h.schedule.Checks(time.Now()); len(got) > 0 || h.Document().Rotation != nil {
			t.Errorf("got the checks %v and the rotation %v, want none", got, h.Document().Rotation)
		}
	})
}

func TestNewAuthorityRetiresALostKey(t *testing.T) {
	expose(t, membership.Exposure{}, func(h *harness) {
		h.member = true
		h.restart()
		h.after(exposedFor, 0, health.Warn, "no root CA rotation has started")
		h.change(func() { h.member = false })
		h.after(0, 1, health.Warn, "has not ended that yet")
	})
}

func TestLostKeyIsReportedWhileARotationWouldDoHarm(t *testing.T) {
	expose(t, membership.Exposure{}, func(h *harness) {
		h.blocked, h.objection = errors.New("there is no backup"), errors.New("the move from Istio is under way")
		h.restart()
		h.after(0, 0, health.Warn, "cannot start: there is no backup")
		h.change(func() { h.blocked = nil })
		h.after(day, 0, health.Warn, "cannot start: the move from Istio")
		h.change(func() { h.objection = nil })
		h.after(retryMax, 1, health.Warn, "has not ended that yet")
	})
}

func TestAbortDelaysTheRotationForALostKey(t *testing.T) {
	expose(t, membership.Exposure{}, func(h *harness) {
		h.restart()
		h.after(time.Second, 1, health.OK, "is rotating")
		h.end(false)
		h.restart()
		h.after(exposedHoldOff-time.Second, 1, health.Warn, "was rolled back")
		h.after(time.Second, 2, health.Warn, "has not ended that yet")
	})
}

func TestEvictionsRotationIsForcedDespiteItsOwnRollback(t *testing.T) {
	expose(t, membership.Exposure{Root: true, Forced: true}, func(h *harness) {
		h.rotating, h.objection = true, errors.New("the move from Istio is under way")
		h.log = []audit.Entry{{Time: time.Now().Add(-time.Hour), Action: audit.Rotation, Object: "01000000"}}
		h.restart()
		h.end(false)
		h.after(settle-time.Second, 0, health.OK, "had the root CA key")
		h.after(time.Second, 1, health.OK, "had the root CA key")
		if !h.Document().Rotation.Forced {
			t.Error("the rotation is not forced")
		}
	})
}
