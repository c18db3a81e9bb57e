//go:build long || !tier

package e2e

import (
	"bufio"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

// playTalk keeps one TCP connection to args[0], says something twice a second and prints how long it lived once it is cut.
func playTalk(args []string) error {
	var c net.Conn
	var r *bufio.Reader
	for deadline := time.Now().Add(30 * time.Second); r == nil; time.Sleep(100 * time.Millisecond) {
		var err error
		if c, err = net.DialTimeout("tcp", args[0], 5*time.Second); err == nil {
			r = bufio.NewReader(c)
			if _, err = r.ReadString('\n'); err != nil { // the server speaks first
				r = nil
			}
		}
		if err != nil && time.Now().After(deadline) {
			return fmt.Errorf("no greeting: %w", err)
		}
	}
	start := time.Now()
	fmt.Println("talking")
	for n := 1; ; n++ {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, err := fmt.Fprintf(c, "line %d\n", n)
		if err == nil {
			_, err = r.ReadString('\n')
		}
		if err != nil {
			fmt.Printf("cut after %.1f s and %d lines: %v\n", time.Since(start).Seconds(), n, err)
			return nil
		}
		time.Sleep(500 * time.Millisecond)
	}
}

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

// members are the clusters that one knows, itself included.
func (d *demo) members(t *testing.T, cluster string) []string {
	t.Helper()
	states := d.states(t, cluster)
	maps.DeleteFunc(states, func(_, state string) bool { return state == "left" })
	return slices.Collect(maps.Keys(states))
}
