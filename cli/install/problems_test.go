package install

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

func TestProblemFailsCheckOnlyWithTheFlag(t *testing.T) {
	calls := &adminpb.ProblemList{Items: []*adminpb.Problem{{Id: "calls/shop/web", Severity: "critical", Summary: "calls fail"}}}
	for _, tt := range []struct {
		list         *adminpb.ProblemList
		check        command.Check
		verdict      string
		plain, flags bool // whether the command fails
	}{
		{nil, command.Check{ID: "state", Status: health.OK}, "no problems", false, false},
		{nil, command.Check{ID: "recovery-file", Status: health.Warn}, "no problems (advice: recovery-file)", false, false},
		{calls, command.Check{ID: "canary", Status: health.Warn}, "2 problems, 1 critical", false, true},
		{&adminpb.ProblemList{Stale: true}, command.Check{}, "no known problems, but the list may be incomplete", false, true},
		{nil, command.Check{ID: "control-plane", Status: health.Fail}, "1 problem, 1 critical", true, true},
	} {
		for strict, want := range map[bool]bool{false: tt.plain, true: tt.flags} {
			var out strings.Builder
			checks := []command.Check{tt.check}
			err := printChecks(&terminal.Printer{Out: &out}, checksDoc{checks, problemsOf(tt.list, checks)}, strict)
			if (err != nil) != want || !strings.HasSuffix(out.String(), "Verdict: "+tt.verdict+"\n") {
				t.Errorf("%s, with the flag %t: got %v after\n%s", tt.verdict, strict, err, &out)
			}
		}
	}
}
