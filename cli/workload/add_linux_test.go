package workload

import (
	"io"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
)

func TestAddAndRemoveRejectBadUsageBeforeTheyInspectTheMachine(t *testing.T) {
	for line, want := range map[string]string{
		"add --user www-data":                                       "--name is required",
		"add --name web":                                            "either --user or --all-users",
		"add --name web --user www-data --all-users":                "either --user or --all-users",
		"add --name web --all-users --port http:80":                 "requires --service",
		"add --name web --all-users --inbound-port 65616":           "between 1 and 65535",
		"add --name web --all-users --exclude-outbound-range 1.2.3": "not a network",
		"remove ../web":                                             "not the name of an instance",
	} {
		c := Command(&command.Globals{}, nil)
		c.SetArgs(strings.Fields(line))
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		err := c.ExecuteContext(t.Context())
		if code, _, _ := exit.Of(err); code != exit.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got exit code %d and %v, want a usage error with %q", line, code, err, want)
		}
	}
}
