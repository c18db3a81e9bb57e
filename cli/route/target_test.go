package route

import (
	"fmt"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestTargetMayBeAnIPv6Literal(t *testing.T) {
	for text, want := range map[string]string{
		"[fd00::1]:8080/a": "fd00::1 8080 /a", "[FD00:0::1]": "fd00::1 0 /", "web:80": "web 80 /",
		"fd00::1": "", "[fd00::1": "", "[fd00::1]80": "", "[fd00::1]:": "", "[10.0.0.1]": "", "[fe80::1%eth0]": "", "[]": "",
	} {
		request, got := &adminpb.ExplainRequest{}, ""
		if readTarget(request, text) == nil {
			got = fmt.Sprint(request.GetHost(), " ", request.GetPort(), " ", request.GetPath())
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
