package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// doubts counts the calls of Doubt that came while a gap was still reported.
type doubts struct {
	gaps *gaps
	n    atomic.Int32
}

func (*doubts) Recheck() {}

func (d *doubts) Doubt() {
	if len(d.gaps.messages()) > 0 {
		d.n.Add(1)
	}
}

func TestGapsKeepGatesClosedUntilWorkloadsAreInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGaps()
		d := &doubts{gaps: &g}
		go g.run(t.Context(), d)
		expect := func(why string, after time.Duration, open int, doubted int32) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := g.messages(); len(got) != open || d.n.Load() != doubted {
				t.Errorf("%s: got gaps %q and %d doubts, want %d and %d", why, got, d.n.Load(), open, doubted)
			}
		}
		expect("before the announcement", time.Hour, 1, 0)
		g.announced(false)
		expect("the earlier leader's followers may still issue", contactTimeout, 1, 0)
		expect("they have stopped", streamTimeout, 0, 1)

		a := hello{Name: "a", Instance: "1"}
		g.lost(a)
		expect("a lost follower", contactTimeout, 1, 1)
		g.returned(a)
		expect("it reports its certificates itself", silence, 0, 1)
		g.lost(a)
		g.returned(hello{Name: "a", Instance: "2"})
		expect("its successor cannot", 0, 0, 2)
		g.lost(a)
		expect("it never returns", silence, 0, 3)
	})
}

func TestFirstLeaderHasNoGap(t *testing.T) {
	g := newGaps()
	if g.announced(true); len(g.messages()) > 0 {
		t.Errorf("got %q", g.messages())
	}
}

func TestFollowerIsCutOffOnlyFromALiveLeader(t *testing.T) {
	now := time.Now()
	long, short := now.Add(-contactTimeout-time.Second), now.Add(-time.Second)
	for _, test := range []struct {
		why          string
		since, heard time.Time
		want         bool
	}{
		{"the leader was not replaced", long, long, true},
		{"it was heard a moment ago", long, short, false},
		{"it is new, or the store has only just returned", short, long, false},
		{"the store is down, so there can be no election", time.Time{}, long, false},
	} {
		if got := (&view{since: test.since}).cutOff(now, test.heard); got != test.want {
			t.Errorf("%s: got %v", test.why, got)
		}
	}
}
