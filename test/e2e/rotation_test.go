//go:build long

package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// roundsEnv is how many planned rotations TestRotation makes; `make soak-trust` asks for 60.
const roundsEnv = "ISTHMUS_TRUST_ROUNDS"

// TestRotation: the root is replaced again and again, given up in each phase and replaced in a hurry, while every cluster
// calls every other one with a new handshake for each request. None fails, at either end.
func TestRotation(t *testing.T) {
	t.Parallel()
	d := up(t)
	d.forbidReuse(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	talk := d.workload(t, "east", "talk", "--name", "talk-1", "-n", "shop", "--", self, "ledger"+domain+":7000")
	talk.says(t, "talking")
	n, rate := 3, handshakeRate
	if rounds := os.Getenv(roundsEnv); rounds != "" {
		if n, err = strconv.Atoi(rounds); err != nil {
			t.Fatal(err)
		}
		rate = soakRate
	}
	before := d.handshakes(t)
	stop := d.handshake(t, rate)
	t.Logf("figure: a planned rotation of 3 clusters with the usual soak of 10 s: %s", d.trust(t, "done", "rotate"))
	for round := range n - 1 {
		t.Logf("figure: with a soak of 1 s: %s", d.trust(t, "done", "rotate", "--soak", "1s"))
		if t.Failed() {
			t.Fatalf("after round %d", round+2)
		}
	}
	t.Logf("figure: with a canary: %s", d.trust(t, "done", "rotate", "--canary", "north", "--soak", "1s"))
	for _, phase := range []string{"distribute", "switch", "soak"} {
		begun := d.trust(t, "paused", "rotate", "--pause-after", phase, "--soak", "1s")
		undone := d.trust(t, "aborted", "abort")
		t.Logf("figure: undone after phase %s: %s", phase, undone)
		if begun.ID != undone.ID {
			t.Errorf("aborted %s, want %s", undone.ID, begun.ID)
		}
	}
	if out := talk.output(); out != "talking\n" {
		t.Errorf("a connection that was there before: %s", out)
	}
	t.Logf("figure: forced: %s", d.trust(t, "done", "rotate", "--force", "--deadline", "2m", "--soak", "1s"))
	t.Logf("figure: calls meanwhile, a handshake each: %s", stop())
	talk.says(t, "cut after") // it was made under a root that may be in other hands
	d.noTLSErrorsSince(t, before)
	d.noConnectionsLeft(t)
}

// noConnectionsLeft waits until no sidecar holds a number of connections that grows with the requests it has served.
func (d *demo) noConnectionsLeft(t *testing.T) {
	t.Helper()
	const limit = 30 // a few to its agent, and one to each endpoint
	eventually(t, deadline, func() string {
		for _, c := range d.doc.Clusters {
			for _, co := range c.Components {
				instance, kind, _ := strings.Cut(co.Name, "/")
				if kind != "sidecar" {
					continue
				}
				for name, open := range d.envoyCounters(t, c, instance, `stream_cx_active$`) {
					if open > limit {
						return fmt.Sprintf("%s in %s: %s is %d, want at most %d", instance, c.Name, name, open, limit)
					}
				}
			}
		}
		return ""
	})
}

// TestRotationGoesOn: whoever is killed or cut off while the root is replaced, the rotation waits where it has to, ends, and
// costs no call a thing.
func TestRotationGoesOn(t *testing.T) {
	t.Parallel()
	d := up(t)
	for _, c := range d.doc.Clusters {
		for _, service := range []string{"reviews", "inventory", "ledger"} {
			d.apply(t, c.Name, fmt.Sprintf(patienceYAML, service))
		}
	}
	stop := d.handshake(t, handshakeRate)
	for _, f := range []struct{ phase, verb, whom string }{
		{"distribute", "kill", "east/controlplane"},
		{"switch", "kill", "east/controlplane"},
		{"soak", "kill", "east/controlplane"},
		{"switch", "kill", "west/controlplane"},
		{"distribute", "kill", "north/storefront-1/sidecar"},
		{"switch", "freeze", "north/storefront-1/sidecar"},
	} {
		t.Run(f.phase+" "+f.whom, func(t *testing.T) {
			old := ""
			eventually(t, 2*time.Minute, func() string {
				switch now := d.trustStatus(t); now.Phase {
				case f.phase:
					return ""
				case "idle": // it has not begun, or was over before anybody looked
					old = now.Roots[0].RootID
					d.trust(t, "running", "rotate", "--detach", "--soak", "2s")
					return "it has begun"
				default:
					return "it is in phase " + now.Phase
				}
			})
			d.fault(t, f.verb, f.whom)
			d.fault(t, "restore", f.whom)
			eventually(t, 3*time.Minute, func() string {
				if now := d.trustStatus(t); now.Phase != "idle" || len(now.Roots) != 1 || now.Roots[0].RootID == old {
					return fmt.Sprintf("it is in phase %s, with roots %v, waiting for %+v", now.Phase, now.Roots, now.Gate)
				}
				return ""
			})
		})
	}
	t.Log(stop())
}
