package cluster

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

func TestJoinTokenIsReadFromFlagOrInput(t *testing.T) {
	for _, c := range []struct{ flag, stdin string }{
		{flag: " abc.d "}, {flag: "abc.d\r"}, {flag: "-", stdin: "\xef\xbb\xbfabc.d\r\n"}, {flag: "-", stdin: "\xff\xfea\x00b\x00c\x00.\x00d\x00\r\x00\n\x00"},
	} {
		if got, err := joinToken(&command.Globals{In: strings.NewReader(c.stdin)}, c.flag); got != "abc.d" || err != nil {
			t.Errorf("--token %q with input %q: got %q, %v; want abc.d", c.flag, c.stdin, got, err)
		}
	}
}
