package e2e

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/test/internal/testbed"
	"isthmus.dev/isthmus/test/internal/traffic"
)

// TestFortyControlPlanes takes the demo's three clusters and 37 more control planes through a rotation, a transfer and a move of
// the authority. Meanwhile each of the three calls the next on a fixed schedule. The move is a planned one: the old address
// keeps its connections. The test needs root.
func TestFortyControlPlanes(t *testing.T) {
	const size, rate, patience = 40, 10, 5 * time.Minute
	d := up(t, "--clusters", "3", "--no-app")
	bed, clusters := testbed.New(t, d.dir), []string{"east", "west", "north"}
	admins, node := map[string]string{}, bed.Node(t, "north")
	for _, c := range d.doc.Clusters {
		admins[c.Name] = c.Admin
	}
	for i := len(clusters); i < size; i++ {
		name := fmt.Sprint("m", i)
		admins[name] = d.joinWithoutProxies(t, node, name, netip.AddrPortFrom(node.Addr, uint16(16000+i)))
	}
	// everyMember waits until a command's output matches in each member.
	everyMember := func(pattern string, args ...string) {
		t.Helper()
		want := regexp.MustCompile(pattern)
		for name, admin := range admins {
			eventually(t, patience, func() string {
				if r := run(t, "", append([]string{"--admin", admin}, args...)...); !want.MatchString(r.stdout) {
					return fmt.Sprintf("%s: isthmus %s: want %q in:\n%s%s", name, strings.Join(args, " "), pattern, r.stdout, r.stderr)
				}
				return ""
			})
		}
	}
	allReady := fmt.Sprintf(`(?s)( ready .*){%d}`, size)
	everyMember(allReady, "cluster", "list")

	var loads []*testbed.Run
	for _, cluster := range clusters {
		bed.Server(t, cluster, cluster, cluster+"-1")
	}
	for i, cluster := range clusters {
		load := bed.Client(t, cluster, "client").Start(t, traffic.Config{Host: testbed.Host(clusters[(i+1)%len(clusters)]), Rate: rate})
		load.Await(t, "the first responses", func(rs traffic.Requests) bool { return len(rs)-len(rs.Failed()) >= 2*rate })
		loads = append(loads, load)
	}
	began := time.Now()

	t.Log(d.trust(t, "done", "rotate", "--soak", "1s", "--timeout", "220s"))
	everyMember(`epoch 1\b`, "trust", "status")
	d.isthmus(t, "east", "trust", "authority", "transfer", "west", "--yes")
	everyMember(`authority west, document 2\.`, "trust", "status")
	west := bed.Node(t, "west")
	address := west.Addr.As4()
	address[3] += 20 // the nodes have consecutive addresses
	west.AddAddress(t, netip.AddrFrom4(address))
	gateway := netip.AddrPortFrom(netip.AddrFrom4(address), topology.GatewayPort).String()
	d.isthmus(t, "west", "cluster", "set-gateway", gateway)
	everyMember(`(?m)^west .* ready .*`+regexp.QuoteMeta(gateway), "cluster", "list")
	everyMember(allReady, "cluster", "list")

	ended := time.Now()
	for i, load := range loads {
		load.Await(t, "requests after the move", func(rs traffic.Requests) bool { return len(rs.Since(ended)) >= 5*rate })
		gets := load.Stop(t).Requests.Since(began).Method(http.MethodGet)
		if t.Logf("figure: GETs from %s: %v", clusters[i], gets); len(gets.Failed()) > 0 {
			t.Errorf("%d GETs from %s failed, the first: %+v", len(gets.Failed()), clusters[i], gets.Failed()[0])
		}
	}
}

// joinWithoutProxies runs a member on a node until the test ends, and returns its admin socket. The control plane listens in
// place of a gateway.
func (d *demo) joinWithoutProxies(t *testing.T, node testbed.Network, name string, gateway netip.AddrPort) string {
	t.Helper()
	dir, err := os.MkdirTemp("", name) // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var log strings.Builder
	plane := exec.CommandContext(t.Context(), bin("isthmus-controlplane"),
		"--dir", filepath.Join(dir, "data"), "--run", dir, "--federation-listen", gateway.String())
	plane.Env, plane.Stderr = []string{"PATH=" + os.Getenv("PATH")}, &log
	node.Do(t, plane.Start)
	t.Cleanup(func() {
		if _ = plane.Wait(); t.Failed() { // the end of the test has killed it
			t.Logf("--- %s\n%s", name, tail(log.String(), 5))
		}
	})
	admin := filepath.Join(dir, "admin.sock")
	eventually(t, deadline, func() string {
		if r := run(t, "", "--admin", admin, "cluster", "status"); r.code != 0 {
			return name + " has not started: " + r.stderr
		}
		return ""
	})
	token := d.isthmus(t, "east", "cluster", "token", "create", name)
	if r := run(t, token, "--admin", admin, "cluster", "join", "--token", "-", "--gateway", gateway.String()); r.code != 0 {
		t.Fatalf("%s cannot join: %s", name, r.stderr)
	}
	return admin
}
