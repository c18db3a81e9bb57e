package membership_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/trust/ca"
)

const day = 24 * time.Hour

// runFor runs the renewals of a membership for a while.
func runFor(t *testing.T, m *membership.Membership, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	must(t, m.Run(ctx, func(context.Context, []byte) ([][]byte, error) { return nil, errors.New("unreachable") }))
}

func TestOutageCountsForAWeekAfterItEnds(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m, err := membership.Open(membership.Config{Dir: dir})
		must(t, err)
		_, err = m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test"})
		must(t, err)
		expect := func(when string, least, most time.Duration) {
			t.Helper()
			if got := m.Outage(); got < least || got > most {
				t.Errorf("%s: an outage of %v, want %v to %v", when, got, least, most)
			}
		}
		runFor(t, m, 5*day)
		expect("while it runs", 0, 0)
		time.Sleep(100 * day)
		m, err = membership.Open(membership.Config{Dir: dir})
		must(t, err)
		if !m.Expired() {
			t.Error("not expired after 100 days")
		}
		expect("before the first renewal", 100*day, 101*day)
		runFor(t, m, 6*day)
		expect("six days later", 100*day, 101*day)
		runFor(t, m, 2*day)
		expect("eight days later", 0, 0)
		if age := time.Since(m.Issuer().Certificate.NotBefore); age > ca.IntermediateRenewAfter+ca.Backdate {
			t.Errorf("the intermediate CA is %v old", age)
		}
	})
}

func TestRenewalIsRetriedWithinSecondsOfExpiry(t *testing.T) {
	dir := t.TempDir()
	expiry := found(t).join("west", dir).Issuer().Certificate.NotAfter
	synctest.Test(t, func(t *testing.T) {
		// After ten hours of failures, the next attempt may be an hour away.
		ahead := time.Until(expiry) - 10*time.Hour
		now := func() time.Time { return time.Now().Add(ahead) }
		m, err := membership.Open(membership.Config{Dir: dir, Now: now})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Hour)
		defer cancel()
		var before int
		var late []time.Duration
		must(t, m.Run(ctx, func(context.Context, []byte) ([][]byte, error) {
			if m.Expired() {
				late = append(late, now().Sub(expiry))
			} else {
				before++
			}
			return nil, errors.New("unreachable")
		}))
		if before < 10 || before > 25 {
			t.Errorf("%d attempts in the ten hours before the expiry, want about one an hour", before)
		}
		if len(late) < 2 || late[1] > time.Second {
			t.Errorf("the first attempts came %v after the expiry, want two within a second", late[:min(len(late), 2)])
		}
	})
}
