package proxy_test

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/clitest"
	"isthmus.dev/isthmus/cli/proxy"
	"isthmus.dev/isthmus/internal/exit"
)

func TestProxyCommands(t *testing.T) {
	socket := clitest.Serve(t, map[string]any{
		"ProxyStatus": &adminpb.ProxyStatusResponse{Proxies: []*adminpb.Proxy{{Instance: "shop/web-1", Version: "1", Connected: true}}},
		"Status":      &adminpb.StatusResponse{Version: "2"},
		"LogLevels":   &adminpb.LogLevelsResponse{Levels: map[string]string{"xds": "debug"}},
	})
	for _, test := range []struct {
		command string
		code    int
		want    string // part of stdout or stderr
	}{
		{"proxy status", exit.Done, "restart these proxies to match it: shop/web-1"},
		{"ps -o name", exit.Done, "proxy/shop/web-1\n"},
		{"pc cluster shop/web-1 -n hr", exit.Usage, "does not match -n hr"},
		{"log -o json", exit.Done, `{"name":"xds","level":"debug"}`},
	} {
		out, errs, code := clitest.Run(t, proxy.Commands, append(strings.Fields(test.command), "--admin", socket)...)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("isthmus %s: exit %d, output %q; want exit %d and %q", test.command, code, out+errs, test.code, test.want)
		}
	}
}
