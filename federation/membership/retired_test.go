package membership_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/trust/rotation"
)

func TestRetiredKeyIsReportedWhileItSigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := foundExternally(t)
		wantWarning := func(why string, want bool) {
			t.Helper()
			time.Sleep(time.Minute) // a key's last result expires
			got := false
			for _, check := range e.CheckRootKeys() {
				got = got || check.ID == "retired-root-key" && strings.Contains(check.Message, "command:2")
			}
			if got != want {
				t.Errorf("%s: warning %v, want %v", why, got, want)
			}
		}
		r, err := e.Authority().Rotate(rotation.Rotation{})
		if err != nil {
			t.Fatal(err)
		}
		wantWarning("during the rotation", false)
		if err := e.Authority().Abort(); err != nil {
			t.Fatal(err)
		}
		if old, active := e.RetiredKeyLocation(r.To.String()), e.RetiredKeyLocation(r.From.String()); old != "command:2" || active != "" {
			t.Errorf("the retired key is %q, and the active root's retired key %q", old, active)
		}
		wantWarning("after the rollback", true)
		e.elect(t)
		wantWarning("under a new leader", true)

		refuse := func() error { return errors.New("disabled") }
		e.hsm.before = refuse
		wantWarning("during an outage", false)
		e.hsm.before = nil
		wantWarning("after the outage", true)

		e.hsm.before = refuse
		wantWarning("disabled", false)
		time.Sleep(24 * time.Hour)
		wantWarning("a day later", false)
		if e.elect(t); e.RetiredKeyLocation(r.To.String()) != "" {
			t.Error("a key that has not signed for a day is still tested")
		}
	})
}
