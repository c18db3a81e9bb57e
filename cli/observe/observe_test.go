package observe_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/observe"
	"isthmus.dev/isthmus/internal/exit"
)

func TestObserveCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"Stat":   &adminpb.StatResponse{Stats: []*adminpb.Stat{{Name: "reviews", Calls: &adminpb.Calls{Number: 4, Errors: 1}}}},
		"Events": &adminpb.Event{Id: 7},
		"Status": &adminpb.StatusResponse{},
	})
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"stat service", exit.Done, "75 %"},
		{"events -w -o name", exit.Done, "event/7\n"},
		{"tap --status 9xx", exit.Usage, `--status "9xx" is not a status`},
		{"observe serve", exit.Failed, "does not store metrics"},
	} {
		out, errs, code := clitest.Run(t, observe.Commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
