//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// expelled is what cluster evict and block print.
type expelled struct {
	Cluster   string   `json:"cluster"`
	Seq       int      `json:"seq"`
	RootIDs   []string `json:"rootIds"`
	TrustedBy []any    `json:"trustedBy"`
	Ms        float64  `json:"ms"`
	Blocked   bool     `json:"blocked"`
}

// TestEvict: a hostile member loses everything that it has open, however it holds on to it, and nobody else loses anything
// at the same listener.
func TestEvict(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "3", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for cluster, service := range map[string]string{"west": "feed", "north": "lure"} {
		d.workload(t, cluster, "feed", "--name", service+"-1", "-n", "strangers", "--service", service, "--port", "tcp:7100:tcp", "--port", "http:8100:http", "--export",
			"--", self, "0.0.0.0:7100", "0.0.0.0:8100")
	}
	talk := func(cluster, service string) *stranger {
		return d.workload(t, cluster, "talk", "--name", "talk-"+service, "-n", "strangers", "--", self, service+".strangers.svc.clusterset.local:7100")
	}
	talks := map[string]*stranger{"east": talk("east", "feed"), "west": talk("west", "feed"), "north": talk("north", "feed"), "lured": talk("east", "lure")}
	for _, s := range talks {
		s.says(t, "talking")
	}
	// With another exporter, the service's listener stays after the eviction.
	d.workload(t, "west", "feed", "--name", "lure-2", "-n", "strangers", "--service", "lure", "--port", "tcp:7100:tcp", "--port", "http:8100:http", "--export",
		"--", self, "0.0.0.0:7100", "0.0.0.0:8100")
	eventually(t, time.Minute, func() string {
		if list := d.isthmus(t, "east", "service", "list", "-n", "strangers"); !regexp.MustCompile(`lure .*west 1/1`).MatchString(list) {
			return list
		}
		return ""
	})
	attacker := d.workload(t, "north", "evicted", "--name", "attacker", "-n", "strangers", "--", self, d.cluster(t, "west").Gateway, armed(t, d, "north"))
	attacker.says(t, "parked")

	if r := d.try(t, "east", "", "cluster", "evict", "north"); r.code != 77 {
		t.Errorf("without --yes: exit %d, want 77\n%s", r.code, r.stderr)
	}
	begun := time.Now()
	var out expelled
	decode(t, "cluster evict", d.isthmus(t, "east", "cluster", "evict", "north", "--yes", "--reason", "its keys are stolen", "-o", "json"), &out)
	t.Logf("figure: evicted, and nobody trusts it any more: %.0f ms", out.Ms)
	if out.Cluster != "north" || out.Seq == 0 || len(out.RootIDs) != 1 || len(out.TrustedBy) > 0 {
		t.Errorf("cluster evict: %+v", out)
	}
	for what, bound := range map[string]time.Duration{ // ten times the figures, but for the cut, which has a timer
		"handshake refused": 10 * time.Second, "request refused": 10 * time.Second,
		"connection cut": 35 * time.Second, "stream cut": 35 * time.Second, "parked cut": 35 * time.Second,
	} {
		after := attacker.when(t, begun, what)
		t.Logf("figure: evicted, %s: %.1f s", what, after.Seconds())
		if after > bound || after < 0 {
			t.Errorf("%s after %v, %v at most", what, after, bound)
		}
	}
	if strings.Contains(attacker.output(), "taken again") {
		t.Errorf("a handshake was taken after one was refused:\n%s", attacker.output())
	}
	talks["north"].says(t, "cut after")
	for _, c := range []string{"east", "west"} {
		if got := talks[c].output(); got != "talking\n" {
			t.Errorf("north was evicted, and %s lost its connection to the same listener: %s", c, got)
		}
		if got := d.members(t, c); len(got) != 2 {
			t.Errorf("%s lists %v", c, got)
		}
	}
	talks["lured"].says(t, "cut after")
	t.Logf("figure: evicted, a connection to it cut: %.1f s", time.Since(begun).Seconds())
	refused(t, "a token for the evicted", d.try(t, "east", "", "cluster", "token", "create", "north", "-o", "json"), "burnt")
}

// TestBlock: a cluster that blocks another one, the authority even, has nothing to do with it, after a restart neither, and
// all is as before when it unblocks it. A third one notices nothing.
func TestBlock(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "3")
	calls := func(from, to string, answered bool) {
		t.Helper()
		eventually(t, 60*time.Second, func() string {
			if got := d.call(t, from, to+domain, "--count", "4", "--no-reuse"); answered != (got.Failed == 0) {
				return fmt.Sprintf("%s calls %s: %v, want an answer: %v", from, to, got, answered)
			}
			return ""
		})
	}
	state := func(cluster, of, want string) {
		t.Helper()
		eventually(t, 60*time.Second, func() string {
			if got := d.states(t, cluster)[of]; got != want {
				return fmt.Sprintf("%s has %s as %q, want %q", cluster, of, got, want)
			}
			return ""
		})
	}
	calls("east", "ledger", true) // which west alone serves
	refused(t, "itself", d.try(t, "west", "", "cluster", "block", "west", "-o", "json"), "is_this_cluster")
	refused(t, "a stranger", d.try(t, "west", "", "cluster", "block", "nosuch", "-o", "json"), "not_a_member")
	r := d.try(t, "west", "", "cluster", "block", "east", "-o", "json")
	var out expelled
	decode(t, "cluster block", r.stdout, &out)
	if r.code != 0 || !out.Blocked || len(out.TrustedBy) > 0 || !strings.Contains(r.stderr, "east is the authority") {
		t.Errorf("west blocks the authority: exit %d, %+v, %s", r.code, out, r.stderr)
	}
	calls("east", "ledger", false)
	state("west", "east", "blocked")
	d.fault(t, "kill", "west/controlplane")
	d.fault(t, "restore", "west/controlplane")
	state("west", "east", "blocked")
	state("west", "north", "ready")
	calls("east", "ledger", false)
	calls("north", "ledger", true)
	d.isthmus(t, "west", "cluster", "unblock", "east")
	state("west", "east", "ready")
	calls("east", "ledger", true)
}
