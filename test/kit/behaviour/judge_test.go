package behaviour

import (
	"testing"
	"testing/fstest"
)

func TestJudgeAcceptsOnlyListedDifferences(t *testing.T) {
	usual, abort := Outcome{Notes: []string{"all"}, Complete: true}, Outcome{Notes: []string{"abort"}}
	listed := Difference{Behaviours: []string{Idle}, Protocols: Bytes, Paths: []string{"near"}, Note: "abort"}
	promised := listed
	promised.Promised = true
	for why, tc := range map[string]struct {
		result     Result
		difference Difference
		problems   int
	}{
		"equal":                       {Result{Idle, "near", TCP, usual, usual}, listed, 0},
		"listed":                      {Result{Idle, "near", TCP, abort, usual}, listed, 0},
		"listed for another path":     {Result{Idle, "far", TCP, abort, usual}, listed, 1},
		"listed for another protocol": {Result{Idle, "near", HTTP, abort, usual}, listed, 1},
		"another difference":          {Result{Idle, "near", TCP, Outcome{Notes: []string{"abort late"}}, usual}, listed, 1},
		"a promise is broken":         {Result{Idle, "near", TCP, usual, usual}, promised, 1},
		"the control failed too":      {Result{Idle, "far", TCP, abort, abort}, listed, 1},
	} {
		if problems, _ := Judge([]Result{tc.result}, []Difference{tc.difference}); len(problems) != tc.problems {
			t.Errorf("%s: got %v, want %d problems", why, problems, tc.problems)
		}
	}
}

func TestJudgeComparesEveryNote(t *testing.T) {
	control := Outcome{Notes: []string{"read", "reset", "close"}, Complete: true}
	listed := Difference{Behaviours: []string{Idle}, Protocols: Bytes, Paths: []string{"near"}, Note: "abort"}
	promised := listed
	promised.Promised = true
	for why, tc := range map[string]struct {
		notes      []string
		difference Difference
		problems   int
	}{
		"only an earlier note differs":       {[]string{"read", "close", "close"}, listed, 1},
		"an earlier note is missing":         {[]string{"read", "close"}, listed, 1},
		"a listed end":                       {[]string{"read", "abort"}, listed, 0},
		"a listed end after a difference":    {[]string{"read", "close", "abort"}, listed, 1},
		"a promised end after a difference":  {[]string{"read", "close", "abort"}, promised, 1},
		"a listed end after too many others": {[]string{"read", "reset", "close", "read", "abort"}, listed, 1},
	} {
		result := Result{Idle, "near", TCP, Outcome{Notes: tc.notes}, control}
		if problems, _ := Judge([]Result{result}, []Difference{tc.difference}); len(problems) != tc.problems {
			t.Errorf("%s: got %v, want %d problems", why, problems, tc.problems)
		}
	}
}

func TestCheckManualFindsMissingRows(t *testing.T) {
	manual := fstest.MapFS{"a.md": {Data: []byte("| one | two |")}}
	differences := []Difference{{Page: "a.md", Row: "one"}, {Page: "a.md", Row: "three"}, {Page: "a.md"}, {Page: "b.md", Row: "one"}}
	if problems := CheckManual(manual, differences); len(problems) != 3 {
		t.Errorf("got %v, want a problem for each difference but the first", problems)
	}
}
