//go:build install

package checks

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestInstall: four commands, and pods of three clusters call each other; afterwards nothing is left.
func TestInstall(t *testing.T) {
	east, west, north := clusters[0], clusters[1], clusters[2]
	for _, c := range clusters {
		c.apply(t, "shop", shop[:strings.Index(shop, "---")]) // the namespace, whose pods start later
	}
	t.Cleanup(func() { purge(t) })

	east.isthmus(t, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com"}, images...)...)
	west.isthmus(t, "", append([]string{"install", "--gateway-type", "nodeport"}, images...)...)
	installed, err := north.command(t, "", append([]string{"install"}, images...)...).CombinedOutput()
	if err := wants(string(installed), err, "labelled for injection wait"); err != nil {
		t.Fatalf("install: %v\n%s", err, installed)
	}
	token := east.isthmus(t, "", "cluster", "token", "create", "west", "--namespaces", "shop")
	begin := time.Now()
	west.isthmus(t, token, append([]string{"cluster", "join", "--token", "-"}, west.gateways(t)...)...)
	t.Logf("figure: the command that joins takes %.2f s", time.Since(begin).Seconds())
	joinLate(t, north, east.isthmus(t, "", "cluster", "token", "create", "north"))
	for _, c := range clusters {
		c.apply(t, "shop", shop)
	}
	for _, c := range clusters {
		c.running(t)
	}
	west.isthmus(t, "", "service", "export", "reviews", "-n", "shop")
	east.isthmus(t, "", "service", "export", "ratings", "-n", "shop")

	for _, from := range clusters {
		for host, server := range map[string]*cluster{"reviews.shop.svc.clusterset.local": west, "ratings.shop.svc.clusterset.local": east, "reviews": from} {
			for _, call := range calls {
				from.shell(t, "shop", "tools/tools", strings.ReplaceAll(call, "HOST", host), server.Name)
			}
		}
	}
	t.Run("counted", func(t *testing.T) { counted(t, east, west) })
	t.Run("selected", func(t *testing.T) { selected(t, east) })
	t.Run("captured", func(t *testing.T) { captured(t, north) })
	t.Run("any service", func(t *testing.T) { anyService(t, north) })
	t.Run("service after pods", func(t *testing.T) { serviceAfterPods(t, north) })
	t.Run("loaded on demand", func(t *testing.T) { loadedOnDemand(t, north) })
	t.Run("undeclared ports", func(t *testing.T) { undeclaredPorts(t, north) })
	t.Run("undefined", func(t *testing.T) { undefined(t, north) })
	t.Run("balanced", func(t *testing.T) { balanced(t, east) })
	t.Run("closed", func(t *testing.T) { closed(t, east, west) })
	t.Run("without sidecars", func(t *testing.T) { withoutSidecars(t, north, west) })
	t.Run("unusual", func(t *testing.T) { unusual(t, east) })
	t.Run("said", func(t *testing.T) { said(t, east) })
	t.Run("validated", func(t *testing.T) { validated(t, east) })
	t.Run("as from Istio", func(t *testing.T) { fromIstio(t, north) })
	t.Run("denied by address", func(t *testing.T) { deniedByAddress(t, east) })
	t.Run("strict", func(t *testing.T) { strict(t, east) })
	t.Run("identities", func(t *testing.T) { identities(t, east) })
	t.Run("copied key", func(t *testing.T) { copiedKey(t, east) })
	t.Run("checked", func(t *testing.T) {
		for _, c := range clusters {
			c.green(t)
		}
		again := east.isthmus(t, "", append([]string{"install", "-o", "json"}, images...)...)
		var doc struct {
			Objects []struct{ Object, Outcome string }
		}
		if err := json.Unmarshal([]byte(again), &doc); err != nil || len(doc.Objects) == 0 {
			t.Fatalf("%v: %s", err, again)
		}
		for _, o := range doc.Objects {
			if o.Outcome != "unchanged" && o.Outcome != "kept" { // the lab has definitions of its own
				t.Errorf("a second install: %s %s", o.Object, o.Outcome)
			}
		}
	})
	t.Run("source preserved", func(t *testing.T) { sourcePreserved(t, north) })
	t.Run("gateways restarted behind node ports", func(t *testing.T) { gatewaysRestarted(t, east, west, "reviews") })
	t.Run("gateways restarted behind a load balancer", func(t *testing.T) { gatewaysRestarted(t, west, east, "ratings") })
	t.Run("without rights", func(t *testing.T) { withoutRights(t, east) })
	t.Run("control plane gone", func(t *testing.T) { controlPlaneGone(t, east) })
	t.Run("stored invalid", func(t *testing.T) { storedInvalid(t, east) })
	t.Run("rotated", func(t *testing.T) { rotated(t, east) })
	t.Run("leader frozen", func(t *testing.T) { leaderFrozen(t, east, west) })
	t.Run("replaced", func(t *testing.T) { replaced(t, east, west) })
	t.Run("API server away", func(t *testing.T) { apiServerAway(t, east, west) })
	t.Run("peers dead", func(t *testing.T) { peersDead(t, east, west, north) })
	t.Run("state damaged", func(t *testing.T) { stateDamaged(t, west) })
	t.Run("node killed", func(t *testing.T) { nodeKilled(t, east, west) })
	t.Run("granted", func(t *testing.T) { granted(t, east, north) })
	t.Run("audit names user", func(t *testing.T) { auditNamesUser(t, east) })
	t.Run("named", func(t *testing.T) { named(t, east, north) })
	t.Run("revocation", func(t *testing.T) { revocationClosesConnections(t, east, west, north) })
}

// purge takes Isthmus and the application out of all clusters.
func purge(t *testing.T) {
	var all sync.WaitGroup
	for _, c := range clusters {
		all.Go(func() {
			if _, err := c.tryIsthmus(t, "", "uninstall", "--purge", "--yes", "--timeout", "2m"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	for _, c := range clusters {
		c.leavesNothing(t)
		c.kubectl(t, "delete", "namespace", "shop", "--wait=false")
	}
}

// balanced: requests over one connection reach every pod of the other cluster.
func balanced(t *testing.T, c *cluster) {
	out, err := c.exec(t, spdyStreams, "shop", "tools/tools", "", "sh", "-c", `for i in $(seq 40); do curl -sSf -m 5 http://reviews.shop.svc.clusterset.local/; done`)
	pods := map[string]int{}
	for _, line := range strings.Split(strings.TrimSpace(out), "\n") {
		var a struct{ Pod string }
		if json.Unmarshal([]byte(line), &a) == nil {
			pods[a.Pod]++
		}
	}
	if err != nil || len(pods) != 2 {
		t.Errorf("40 requests reached %v, %v; want both pods", pods, err)
	}
}

// closed: what is not exported has no name elsewhere, and nobody gets there by the name that it would have.
func closed(t *testing.T, from, to *cluster) {
	if out, err := from.exec(t, spdyStreams, "shop", "tools/tools", "", "curl", "-sS", "-m", "3", "http://payroll.shop.svc.clusterset.local/"); err == nil {
		t.Errorf("payroll answers: %s", out)
	}
	at := to.gateways(t)[1]
	for _, name := range []string{"s0.outbound_.80_._.payroll", "outbound_.80_._.payroll", "s0.outbound_.80_._.reviews"} {
		if out, err := from.exec(t, spdyStreams, "shop", "tools/tools", "", "curl", "-skS", "-m", "3", "--connect-to", "::"+at, "https://"+name+".shop.svc.clusterset.local/"); err == nil {
			t.Errorf("a stranger gets an answer from %s: %s", name, out)
		}
	}
}

// fromIstio: the files that people have from Istio are applied as they are, in the versions that they name, and once more without a change.
func fromIstio(t *testing.T, c *cluster) {
	files, err := filepath.Glob(filepath.Join("..", "..", "..", "test", "e2e", "testdata", "*.yaml"))
	if err != nil || len(files) < 6 {
		t.Fatalf("%v, %v; want the files of the end-to-end tests", files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"(created|configured)", "unchanged"} {
			out := c.isthmus(t, string(text), "apply", "-f", "-")
			if !regexp.MustCompile(`^\S+ ` + want + `\n$`).MatchString(out) {
				t.Errorf("apply %s: %q, want %s", filepath.Base(file), out, want)
			}
		}
	}
	for _, file := range files {
		text, _ := os.ReadFile(file)                              // it was read above
		_, _ = c.tryIsthmus(t, string(text), "delete", "-f", "-") // two of them are one object
	}
	if out := c.isthmus(t, "", "get", "gateways", "-o", "name"); out != "" {
		t.Errorf("deleted, and there is %s", out)
	}
}
