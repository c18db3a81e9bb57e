package oracle

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

func TestJudgeCallsAroundAnEvent(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	// calls makes one call a second. The first of the receivers responds, and without one the call fails.
	type calls struct {
		flow           scenario.Flow
		from, to, take int
		receivers      []string
		session        bool
	}
	cut, west, north, east := event(scenario.Cut, "north"), []string{"west"}, []string{"north"}, []string{"east"}
	allowShop, rotate := policy(scenario.Access{Action: "ALLOW", Namespace: "shop"}), event(scenario.Rotate, "")
	for _, tt := range []struct {
		reason string
		before events
		event  scenario.Event // at second 100
		calls  calls
		want   []Law
	}{
		{"GETs fail while a link is cut", events{killLocal}, cut, calls{flow: get, from: 101, to: 400}, []Law{Available}},
		{"not even the first may", events{killLocal}, cut, calls{flow: get, from: 101, to: 101}, []Law{Available}},
		{"the first POSTs may", events{killLocal}, cut, calls{flow: post, from: 100, to: 101, take: 8}, nil},
		{"later ones may not", events{killLocal}, cut, calls{flow: post, from: 110, to: 110}, []Law{Brief}},
		{"the first calls to a silent peer wait", events{killLocal}, cut, calls{get, 120, 121, 8, west, false}, nil},
		{"but not all", events{killLocal}, cut, calls{get, 120, 140, 8, west, false}, []Law{Brief}},
		{"a GET is repeated once", nil, rotate, calls{get, 120, 120, 0, slices.Repeat(east, 2), false}, nil},
		{"but not twice", nil, rotate, calls{get, 120, 120, 0, slices.Repeat(east, 3), false}, []Law{Repeated}},
		{"a call leaves a healthy cluster", nil, rotate, calls{get, 120, 120, 0, north, false}, []Law{AsRuled}},
		{"failover crosses a boundary", events{inEurope, killLocal}, cut, calls{get, 101, 101, 0, west, false}, []Law{Bounded}},
		{"a split uses a third cluster", events{subsets, split(false)}, cut, calls{get, 101, 101, 0, east, false}, []Law{Unused, AsRuled}},
		{"a drain causes denials", events{allowShop}, event(scenario.Drain, "east"), calls{flow: get, from: 101, to: 101}, []Law{Voluntary}},
		{"a rotation ends a session", nil, rotate, calls{tcp, 50, 50, 90, east, true}, []Law{Lasting}},
		{"its server's crash may", nil, killLocal, calls{tcp, 50, 50, 90, east, true}, nil},
	} {
		s := mesh(tt.before)
		h := History{Receipts: map[int][]Receipt{}, Steps: []Step{
			{After: s, Began: at(0), Done: at(1), Settled: at(2)},
			{Event: tt.event, During: s.During(tt.event), After: s.After(tt.event), Began: at(100), Done: at(100), Settled: at(102)},
		}}
		for id := tt.calls.from; id <= tt.calls.to; id++ {
			c := Call{Flow: tt.calls.flow, Session: tt.calls.session, Start: at(id), End: at(id + tt.calls.take)}
			c.ID, c.Err = id, "503"
			if len(tt.calls.receivers) > 0 && !c.Session {
				c.Server, c.Err = tt.calls.receivers[0], ""
			}
			h.Calls = append(h.Calls, c)
			for _, server := range tt.calls.receivers {
				for _, stage := range []loadgen.Stage{loadgen.Begun, loadgen.Complete} {
					h.Receipts[id] = append(h.Receipts[id], Receipt{loadgen.Receipt{ID: id, Answer: loadgen.Answer{Server: server}, Stage: stage}, at(id)})
				}
			}
		}
		violations, _ := h.Judge()
		if !slices.EqualFunc(violations, tt.want, func(v Violation, law Law) bool { return v.Law == law }) {
			t.Errorf("%s: got %v, want %q", tt.reason, violations, tt.want)
		}
	}
}

func TestSessionMustNotOutliveAnEviction(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	s, evict := mesh(nil), event(scenario.Evict, "west")
	for _, tt := range []struct {
		reason, server, err string
		end                 int
		broken              bool
	}{
		{"it still works", "west", "", 140, true},
		{"it was closed", "west", "reset", 140, false},
		{"it completed within the limit", "west", "", 130, false},
		{"it leads to another cluster", "north", "", 140, false},
	} {
		j := &judge{History: History{
			Steps:    []Step{{After: s}, {Event: evict, After: s.After(evict), Done: at(100)}},
			Receipts: map[int][]Receipt{0: {{Receipt: loadgen.Receipt{Answer: loadgen.Answer{Server: tt.server}, Stage: loadgen.Begun}}}},
		}}
		c := Call{Flow: tcp, Session: true, Start: at(50), End: at(tt.end)}
		c.Err = tt.err
		if law, _ := j.severed(c); (law == Severed) != tt.broken {
			t.Errorf("%s: got %q, want a violation: %t", tt.reason, law, tt.broken)
		}
	}
}

func TestRunWithoutTrafficFails(t *testing.T) {
	s, start := mesh(nil), time.Unix(1000, 0)
	s.Flows = []scenario.Flow{get}
	h := History{Steps: []Step{{After: s, Done: start}, {After: s, Done: start.Add(time.Minute)}}}
	if got, _ := h.Judge(); len(got) != 1 || got[0].Law != Loaded {
		t.Errorf("got %v, want %q", got, Loaded)
	}
}

func TestOnlyASlowMachineExcusesSlowCalls(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	s, cut := mesh(events{killLocal}), event(scenario.Cut, "north")
	for reason, tt := range map[string]struct {
		start, end int
		violations int
	}{
		"a late call that the same timeout released": {146, 148, 1},
		"a call that was late on its own":            {142, 144, 0},
	} {
		h := History{Steps: []Step{
			{After: s, Began: at(0), Done: at(1), Settled: at(2)},
			{Event: cut, During: s.During(cut), After: s.After(cut), Began: at(100), Done: at(100), Settled: at(102)},
		}}
		for id, span := range [][2]int{{110, 118}, {120, 128}, {140, 148}, {tt.start, tt.end}} {
			c := Call{Flow: get, Start: at(span[0]), End: at(span[1])}
			c.ID, c.Server = id+1, "west"
			h.Calls = append(h.Calls, c)
		}
		if got, _ := h.Judge(); len(got) != tt.violations {
			t.Errorf("beside %s: got %v, want %d violations", reason, got, tt.violations)
		}
	}
}
