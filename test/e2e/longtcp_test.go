//go:build long

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// drainTime is how long Envoy keeps the connections of a chain that changed (proxy/envoy/bootstrap.Args).
const drainTime = 30 * time.Second

// TestLongTCP: a member that joins and leaves again cuts no TCP connection of others; a narrower list of consumers cuts
// those of who is no longer on it.
func TestLongTCP(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "3", "--no-join")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if r := d.join(t, "west", token(t, d, "west")); r.code != 0 {
		t.Fatalf("west joins: exit %d\n%s", r.code, r.stderr)
	}
	eventually(t, 50*time.Second, func() string {
		if got := d.call(t, "east", "ledger"+domain+":7000", "--protocol", "tcp"); got.Failed != 0 {
			return got.String()
		}
		return ""
	})
	talk := d.workload(t, "east", "talk", "--name", "talk-1", "-n", "shop", "--", self, "ledger"+domain+":7000")
	talk.says(t, "talking")

	// Only the gateway's Envoy knows of this one before it ends.
	open := func(want int) {
		t.Helper()
		eventually(t, 30*time.Second, func() string {
			var doc struct {
				Items []struct{ Connections struct{ Open *int } }
			}
			text := d.isthmus(t, "west", "stat", "gateway", "ledger", "-n", "shop", "-o", "json")
			if decode(t, "stat", text, &doc); len(doc.Items) != 1 || doc.Items[0].Connections.Open == nil || *doc.Items[0].Connections.Open != want {
				return fmt.Sprintf("want %d open: %s", want, text)
			}
			return ""
		})
	}
	open(1)
	members := func(want int) {
		t.Helper()
		eventually(t, 50*time.Second, func() string {
			for _, c := range []string{"east", "west"} {
				if n := len(d.members(t, c)); n != want {
					return fmt.Sprintf("%s lists %d members, want %d", c, n, want)
				}
			}
			return ""
		})
	}
	if r := d.join(t, "north", token(t, d, "north")); r.code != 0 {
		t.Fatalf("north joins: exit %d\n%s", r.code, r.stderr)
	}
	members(3)
	d.isthmus(t, "north", "cluster", "leave")
	members(2)
	time.Sleep(drainTime + 5*time.Second) // nothing happens: that is what is waited for
	if out := talk.output(); out != "talking\n" {
		t.Fatalf("north joined and left: %s", out)
	}

	d.isthmus(t, "west", "service", "export", "ledger", "-n", "shop", "--to", "north")
	start := time.Now()
	talk.says(t, "cut after")
	open(0)
	t.Logf("narrowed: %s in %.1f s", talk.output(), time.Since(start).Seconds())
	if got := d.call(t, "east", "ledger"+domain, "--protocol", "tcp", "--count", "3"); got.Failed != 3 {
		t.Errorf("east after it was left out of the list: %v", got)
	}
}
