//go:build long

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
	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// largeFederation is a demo with three clusters, and further members that have no proxies. Its tests need root.
type largeFederation struct {
	*demo
	bed    *testbed.Bed
	admins map[string]string // each member's admin socket
}

func (d *demo) large(t *testing.T) largeFederation {
	t.Helper()
	f := largeFederation{d, testbed.New(t, d.dir), map[string]string{}}
	for _, c := range d.doc.Clusters {
		f.admins[c.Name] = c.Admin
	}
	return f
}

// grow adds members until there are size, and waits until all are ready. They run the programs in turn.
func (f largeFederation) grow(t *testing.T, size int, programs ...string) {
	t.Helper()
	node := f.bed.Node(t, "north")
	for i := len(f.admins); i < size; i++ {
		name := fmt.Sprint("m", i)
		f.admins[name] = f.joinWithoutProxies(t, node, programs[i%len(programs)], name, netip.AddrPortFrom(node.Addr, uint16(16000+i)))
	}
	f.allReady(t)
}

func (f largeFederation) allReady(t *testing.T) {
	t.Helper()
	f.everyMember(t, fmt.Sprintf(`(?s)( ready .*){%d}`, len(f.admins)), "cluster", "list")
}

// everyMember waits until a command's output matches in each member.
func (f largeFederation) everyMember(t *testing.T, pattern string, args ...string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	for name, admin := range f.admins {
		eventually(t, 5*time.Minute, func() string {
			if r := run(t, "", append([]string{"--admin", admin}, args...)...); !want.MatchString(r.stdout) {
				return fmt.Sprintf("%s: isthmus %s: want %q in:\n%s%s", name, strings.Join(args, " "), pattern, r.stdout, r.stderr)
			}
			return ""
		})
	}
}

// withoutFailedGETs runs change while each client sends requests to its service on a fixed schedule.
func withoutFailedGETs(t *testing.T, services map[*testbed.Pod]string, change func()) {
	t.Helper()
	const rate = 10
	loads := map[*testbed.Pod]*testbed.Run{}
	for client, service := range services {
		loads[client] = client.Start(t, loadgen.Config{Host: testbed.Host(service), Rate: rate})
		loads[client].Await(t, "the first responses", func(rs loadgen.Requests) bool { return len(rs)-len(rs.Failed()) >= 2*rate })
	}
	began := time.Now()
	change()
	ended := time.Now()
	for client, load := range loads {
		load.Await(t, "requests after the change", func(rs loadgen.Requests) bool { return len(rs.Since(ended)) >= 5*rate })
		gets := load.Stop(t).Requests.Since(began).Method(http.MethodGet)
		if t.Logf("figure: GETs from %s: %v", client.Cluster, gets); len(gets.Failed()) > 0 {
			t.Errorf("%d GETs from %s failed, the first: %+v", len(gets.Failed()), client.Cluster, gets.Failed()[0])
		}
	}
}

// TestFortyControlPlanes takes the demo's three clusters and 37 more control planes through a rotation, a transfer and a move of
// the authority. Meanwhile each of the three calls the next. The move is a planned one: the old address keeps its connections.
func TestFortyControlPlanes(t *testing.T) {
	f := up(t, "--clusters", "3", "--no-app").large(t)
	f.grow(t, 40, bin("isthmus-controlplane"))
	clusters, services := []string{"east", "west", "north"}, map[*testbed.Pod]string{}
	for i, cluster := range clusters {
		f.bed.Server(t, cluster, cluster, cluster+"-1")
		services[f.bed.Client(t, cluster, "client")] = clusters[(i+1)%len(clusters)]
	}
	withoutFailedGETs(t, services, func() {
		t.Log(f.trust(t, "done", "rotate", "--soak", "1s", "--timeout", "220s"))
		f.everyMember(t, `epoch 1\b`, "trust", "status")
		f.isthmus(t, "east", "trust", "authority", "transfer", "west", "--yes")
		f.everyMember(t, `authority west, document 2\.`, "trust", "status")
		west := f.bed.Node(t, "west")
		address := west.Addr.As4()
		address[3] += 20 // the nodes have consecutive addresses
		west.AddAddress(t, netip.AddrFrom4(address))
		gateway := netip.AddrPortFrom(netip.AddrFrom4(address), topology.GatewayPort).String()
		f.isthmus(t, "west", "cluster", "set-gateway", gateway)
		f.everyMember(t, `(?m)^west .* ready .*`+regexp.QuoteMeta(gateway), "cluster", "list")
		f.allReady(t)
	})
}

// TestOlderMembersWorkInEachMode grows a federation past both thresholds. The cluster north, with its proxies, and every second
// further member run the previous release. At each size, north and west call a new service of each other through a root CA rotation.
func TestOlderMembersWorkInEachMode(t *testing.T) {
	released := buildRelease(t, previousRelease(t))
	d := upWithNorthFrom(t, released, "--no-app")
	f := d.large(t)
	for i, size := range []int{3, 17, 33} {
		f.grow(t, size, bin("isthmus-controlplane"), filepath.Join(released, "isthmus-controlplane"))
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			pods := func(cluster, programs string) (client *testbed.Pod, service string) {
				d.programs.install(t, programs, "isthmus-proxy")
				service = fmt.Sprint(cluster, size)
				f.bed.Server(t, cluster, service, service+"-1")
				return f.bed.Client(t, cluster, fmt.Sprint("client", size)), service
			}
			oldClient, oldService := pods("north", released)
			newClient, newService := pods("west", bin(""))
			withoutFailedGETs(t, map[*testbed.Pod]string{oldClient: newService, newClient: oldService}, func() {
				t.Log(f.trust(t, "done", "rotate", "--soak", "1s", "--timeout", "220s"))
				f.everyMember(t, fmt.Sprintf(`epoch %d\b`, i+1), "trust", "status")
				f.allReady(t)
			})
		})
	}
	f.isthmus(t, "east", "trust", "authority", "transfer", "west", "--yes")
	f.everyMember(t, `authority west, document 2\.`, "trust", "status")
	f.allReady(t)
}

// joinWithoutProxies runs a member on a node until the test ends, and returns its admin socket. The control plane listens in
// place of a gateway.
func (d *demo) joinWithoutProxies(t *testing.T, node testbed.Network, program, name string, gateway netip.AddrPort) string {
	t.Helper()
	dir, err := os.MkdirTemp("", name) // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var log strings.Builder
	plane := exec.CommandContext(t.Context(), program,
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
