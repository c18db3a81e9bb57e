//go:build smoke

package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// TestJoin joins by hand with the public commands, with every wrong token first.
func TestJoin(t *testing.T) {
	t.Parallel()
	d := up(t, "--no-join", "--no-app")
	good := token(t, d, "west")
	refused(t, "a token cut short", d.join(t, "west", good[:len(good)/2]), "token_truncated")
	refused(t, "a token with a changed letter", d.join(t, "west", good[:20]+"A"+good[21:]), "token_truncated")
	refused(t, "a token for another cluster", d.join(t, "north", good), "token_for_other_cluster")
	short := token(t, d, "west", "--ttl", "1s")
	time.Sleep(1100 * time.Millisecond) // its life
	refused(t, "an expired token", d.join(t, "west", short), "token_expired")

	var wg sync.WaitGroup
	results := make([]result, 2)
	for i := range results {
		wg.Add(1)
		go func() { defer wg.Done(); results[i] = d.join(t, "west", good) }()
	}
	wg.Wait()
	won := 0
	for _, r := range results {
		if r.code == 0 {
			won++
			var doc struct {
				Cluster string  `json:"cluster"`
				TotalMs float64 `json:"totalMs"`
				Phases  []struct {
					Name string  `json:"name"`
					Ms   float64 `json:"ms"`
				} `json:"phases"`
			}
			decode(t, "cluster join", r.stdout, &doc)
			if doc.Cluster != "west" || len(doc.Phases) == 0 || doc.TotalMs <= 0 {
				t.Errorf("cluster join printed %s", r.stdout)
			}
			t.Logf("joined: %s", strings.TrimSpace(r.stdout))
		}
	}
	if won != 1 {
		t.Errorf("two joins with one token: %d won, want exactly one\n%+v", won, results)
	}
	refused(t, "a member joins again", d.join(t, "west", token(t, d, "west2")), "already_member")
	refused(t, "a used token", run(t, "", "--admin", d.cluster(t, "north").Admin, "cluster", "join", "--token", good, "--gateway", d.cluster(t, "north").Gateway, "-o", "json"), "token_used")

	eventually(t, 15*time.Second, func() string {
		out := d.isthmus(t, "east", "cluster", "list", "-o", "json")
		var doc struct {
			Items []struct{ Name, Role, State string } `json:"items"`
		}
		decode(t, "cluster list", out, &doc)
		for _, c := range doc.Items {
			if c.Name == "west" && c.State == "ready" && c.Role == "member" {
				return ""
			}
		}
		return out
	})
}
