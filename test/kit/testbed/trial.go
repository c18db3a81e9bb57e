package testbed

import (
	"slices"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// Trial is one run of a scenario. Call Inject, Restore and Finish in this order.
type Trial struct {
	*Run
	// Injected and Restored are taken just before the fault is injected and just before it is removed.
	Injected, Restored time.Time

	scenario Scenario
	steady   time.Time // requests that were due earlier belong to the warm-up
	restore  func()
}

// Begin starts the mixed load. It returns when the preferred replicas, and only those, have served the given
// number of consecutive requests at the first attempt. Those requests are the baseline.
func (s Scenario) Begin(tb testing.TB, baseline int) *Trial {
	tb.Helper()
	t := &Trial{scenario: s}
	load := loadgen.Config{Host: Host(s.Service.Name), Rate: s.Rate, Via: s.Victims[0].String(), Reconnects: s.Service.reconnects}
	if !s.NoSessions {
		load.Sessions = loadgen.Busy()
	}
	t.Run = s.Client.Start(tb, load)
	t.Await(tb, "a steady load on the preferred replicas", func(rs loadgen.Requests) bool {
		// The first requests wait for connections, which would distort the baseline.
		rs = rs.Where(func(r loadgen.Request) bool {
			return r.N >= s.Rate/2 && r.Attempts == 1 && servedBy(r, s.Service.Preferred)
		})
		streak := rs.LastStreak(baseline)
		if !usesAll(streak, s.Service.Preferred) {
			return false
		}
		t.steady = streak[0].Due
		return true
	})
	return t
}

// Inject starts the fault. If the test ends early, its cleanup removes the fault.
func (t *Trial) Inject(tb testing.TB) {
	tb.Helper()
	t.Injected = time.Now()
	t.restore = sync.OnceFunc(t.scenario.Fault(tb))
	tb.Cleanup(t.restore)
}

// Restore removes the fault.
func (t *Trial) Restore() {
	t.Restored = time.Now()
	t.restore()
}

// Finish waits until every victim serves requests again, sends one more second of load, and stops it.
// The report omits the warm-up.
func (t *Trial) Finish(tb testing.TB) loadgen.Report {
	tb.Helper()
	removed := time.Now()
	t.Await(tb, "the replicas to be in use again", func(rs loadgen.Requests) bool {
		rs = rs.Since(removed)
		return len(rs) >= t.scenario.Rate && usesAll(rs, t.scenario.Victims)
	})
	report := t.Stop(tb)
	report.Requests = report.Requests.Since(t.steady)
	return report
}

// Avoided reports whether a request went elsewhere at once: another replica than the victims served its first attempt.
func (t *Trial) Avoided(r loadgen.Request) bool { return r.Attempts == 1 && !t.ServedByVictim(r) }

// ServedByVictim reports whether a replica behind the fault responded to a request.
func (t *Trial) ServedByVictim(r loadgen.Request) bool { return servedBy(r, t.scenario.Victims) }

func servedBy(r loadgen.Request, pods []*Pod) bool {
	return slices.ContainsFunc(pods, func(p *Pod) bool { return r.Server == p.String() })
}

func usesAll(rs loadgen.Requests, pods []*Pod) bool {
	return !slices.ContainsFunc(pods, func(p *Pod) bool { return len(rs.ServedBy(p.String())) == 0 })
}
