//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestOddRequests: what few clients send reaches the server as it was sent, from its own cluster, from another and
// through the ingress gateway.
func TestOddRequests(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const address = "odd.strangers.svc.clusterset.local:8000"
	d.workload(t, "west", "odd-server", "--name", "odd-1", "-n", "strangers", "--service", "odd", "--port", "http:8000", "--export", "--", self, ":8000")
	for _, from := range []string{"west", "east"} {
		var got []string
		eventually(t, 60*time.Second, func() string {
			r := d.once(t, from, "odd-client", "odd-client", self, address)
			got = strings.Split(strings.TrimSpace(r.stdout), "\n")
			if r.code != 0 || !strings.HasPrefix(got[0], "any host: 200") {
				return fmt.Sprintf("from %s: exit %d, %s%s", from, r.code, r.stdout, r.stderr)
			}
			return ""
		})
		for i, r := range oddRequests(address) {
			if want := r.why + ": " + strings.Join(r.want, " | "); i >= len(got) || got[i] != want {
				t.Errorf("from %s: want\n%s\ngot\n%s", from, want, strings.Join(got[min(i, len(got)):min(i+1, len(got))], ""))
			}
		}
	}
	t.Run("through the ingress gateway", func(t *testing.T) {
		gateway := d.expose(t, "odd.strangers.svc.clusterset.local")
		for _, r := range oddRequests(address) {
			if r.why == "HTTP/1.0 without a host" { // a gateway cannot tell the service by its address
				r.want = []string{"200 GET /x host=unknown.invalid body=0"}
			}
			if got := exchange(gateway, r.bytes); !slices.Equal(got, r.want) {
				t.Errorf("%s: got %q, want %q", r.why, got, r.want)
			}
		}
	})
}
