package route_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/route"
	"isthmus.dev/isthmus/internal/exit"
)

func TestRouteCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"ListRoutes": &adminpb.ListRoutesResponse{Routes: []*adminpb.Route{{Host: "reviews", Object: "VirtualService shop/reviews"}}},
		"Authorize":  &adminpb.AuthorizeResponse{Workload: "shop/reviews-1", Port: 8080},
	})
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"route list -o name", exit.Done, "VirtualService shop/reviews\n"},
		{"authz check --from - --to reviews.shop", exit.NotAllowed, "plaintext -> shop/reviews-1:8080: denied"},
		{"whatif --if evict:west --window 1ms", exit.Usage, "less than a second"},
		{"service export reviews -A", exit.Usage, "-A cannot be used with a name"},
	} {
		out, errs, code := clitest.Run(t, route.Commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
