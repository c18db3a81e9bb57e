//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// greeter speaks first, echoes lines, and says goodbye when the client has closed its side.
const greeter = `import socketserver
class H(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"hello\n")
        for line in self.rfile:
            self.wfile.write(line)
        self.wfile.write(b"bye\n")
s = socketserver.ThreadingTCPServer(("", 7100), H)
s.daemon_threads = True
print("ready", flush=True)
s.serve_forever()`

// fetchAll requests all its arguments at once, and prints how many responses came over mTLS, and the first error.
const fetchAll = `import concurrent.futures as f, http.client, json, sys
def get(host):
    try:
        c = http.client.HTTPConnection(host, 8080, timeout=60)
        c.request("GET", "/")
        return "" if json.load(c.getresponse())["peer"] else host + ": no identity"
    except Exception as e:
        return "%s: %r" % (host, e)
errors = list(f.ThreadPoolExecutor(len(sys.argv)).map(get, sys.argv[1:]))
print(errors.count(""), max(errors), end="")`

// scanAll resolves 2,000 names that do not exist and dials 1,000 addresses that no host has. It prints how many gave anything.
const scanAll = `import concurrent.futures as f, socket
def resolve(i):
    try:
        return bool(socket.gethostbyname("none%d.shop.svc.cluster.local" % i))
    except OSError:
        return False
def dial(i):
    try:
        with socket.create_connection(("240.255.%d.%d" % divmod(i, 250), 1), 30) as c:
            return bool(c.recv(1))
    except OSError:
        return False
pool = f.ThreadPoolExecutor(32)
print(sum(pool.map(resolve, range(2000))) + sum(pool.map(dial, range(1000))), end="")`

// onDemand is a cluster with many Services, all backed by the pods of ratings, and a client that has used none.
type onDemand struct {
	*demo
	pod       clientPod
	addresses map[string]string // by host
}

const spareServices = 420

func spare(i int) string { return fmt.Sprintf("spare%d.shop.svc.cluster.local", i) }

func newOnDemand(t *testing.T) onDemand {
	d := onDemand{demo: up(t, "--clusters", "2"), addresses: map[string]string{}}
	var services strings.Builder
	for i := range spareServices {
		fmt.Fprintf(&services, "---\n{apiVersion: v1, kind: Service, metadata: {name: spare%d, namespace: shop}, spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}]}}\n", i)
	}
	d.apply(t, "west", services.String())
	d.workload(t, "west", "", "--name", "greeter-1", "-n", "shop", "--service", "greeter", "--port", "tcp:7100", "--", "python3", "-IS", "-c", greeter).says(t, "ready")
	d.pod = d.clientPods(t, "west")["west"]
	eventually(t, deadline, func() string {
		var list struct{ Items []struct{ Host, VIP string } }
		decode(t, "service list", d.isthmus(t, "west", "service", "list", "-n", "shop", "-o", "json"), &list)
		for _, s := range list.Items {
			if d.addresses[s.Host] = s.VIP; s.VIP == "" {
				return s.Host + " has no address"
			}
		}
		return ""
	})
	return d
}

// has reports whether a sidecar has a listener for a host.
func (d onDemand) has(t *testing.T, instance, host string) bool {
	t.Helper()
	page, err := envoyPage(d.cluster(t, "west"), instance, "/listeners")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(d.addresses[host]) + `_\d+::`).Match(page)
}

func (d onDemand) awaitLoaded(t *testing.T, instance, host string, want bool) {
	t.Helper()
	eventually(t, deadline, func() string {
		if got := d.has(t, instance, host); got != want {
			return fmt.Sprintf("%s has %s: %t, want %t", instance, host, got, want)
		}
		return ""
	})
}

// fetch requests some hosts or addresses at once, without retries.
func (d onDemand) fetch(t *testing.T, hosts ...string) error {
	t.Helper()
	got, err := d.pod.run(t, append([]string{"python3", "-IS", "-c", fetchAll}, hosts...))
	if want := fmt.Sprint(len(hosts), " "); err == nil && got != want {
		err = fmt.Errorf("successes of %d, and an error: %s", len(hosts), got)
	}
	return err
}

func (d onDemand) mustFetch(t *testing.T, hosts ...string) {
	t.Helper()
	if err := d.fetch(t, hosts...); err != nil {
		t.Fatal(err)
	}
}

func TestHostsLoadOnDemand(t *testing.T) {
	d := newOnDemand(t)
	t.Run("at a DNS query", func(t *testing.T) { loadsAtQuery(t, d) })
	t.Run("at a connection", func(t *testing.T) { loadsAtConnection(t, d) })
	t.Run("for a new replica", func(t *testing.T) {
		d.workload(t, "west", "", "--name", "replica", "-n", "shop", "--label", "app="+clientPodName, "--", "sh", "-c", "echo ready; exec sleep 3600").says(t, "ready")
		d.awaitLoaded(t, "replica", spare(0), true)
		if d.has(t, "greeter-1", spare(0)) || d.has(t, "replica", spare(9)) {
			t.Error("a sidecar has a host that no replica of its workload uses")
		}
	})
	t.Run("a route moves to an unloaded host", func(t *testing.T) { movesToUnloadedHost(t, d) })
	t.Run("without a control plane", func(t *testing.T) { loadsWithoutControlPlane(t, d) })
	t.Run("a scan", func(t *testing.T) {
		if got, err := d.pod.run(t, []string{"python3", "-IS", "-c", scanAll}); got != "0" || err != nil {
			t.Errorf("%s names and addresses gave something (error: %v), want none", got, err)
		}
		if !d.has(t, clientPodName, spare(0)) {
			t.Error("the scan has displaced a host")
		}
		d.mustFetch(t, spare(6))
	})
	t.Run("a Sidecar preloads", func(t *testing.T) { followsSidecar(t, d) })
	t.Run("MeshSettings load all", func(t *testing.T) { loadsAll(t, d) })
	t.Run("200 at once", func(t *testing.T) {
		var names, addresses []string
		for i := range 200 {
			names, addresses = append(names, spare(20+i)), append(addresses, d.addresses[spare(220+i)])
		}
		d.mustFetch(t, names...)
		d.mustFetch(t, addresses...)
	})
	if passed := d.envoyCounters(t, d.cluster(t, "west"), clientPodName, `^cluster\.PassthroughCluster\.upstream_cx_total$`); passed["cluster.PassthroughCluster.upstream_cx_total"] != 0 {
		t.Errorf("connections have passed through without mTLS: %v", passed)
	}
}

func loadsAtQuery(t *testing.T, d onDemand) {
	unloaded := func() bool {
		return strings.Contains(d.isthmus(t, "west", "explain", "route", "--from", clientPodName+".shop", "--to", spare(0)+":8080/", "-o", "json"), "has not loaded this host")
	}
	if d.has(t, clientPodName, spare(0)) || !unloaded() {
		t.Fatal("before the first use the sidecar has the host, or explain says so")
	}
	d.mustFetch(t, "spare0")
	if !d.has(t, clientPodName, spare(0)) || unloaded() {
		t.Error("after the first use the sidecar lacks the host, or explain says so")
	}
	if r := d.try(t, "west", "", "proxy", "config", "listener", clientPodName+".shop"); !strings.Contains(r.stderr, "has loaded 1;") {
		t.Errorf("proxy config does not mention one loaded host: %s", r.stderr)
	}
}

func loadsAtConnection(t *testing.T, d onDemand) {
	d.mustFetch(t, d.addresses[spare(1)])
	eventually(t, deadline, func() string { // the greeter's endpoint may not be ready yet, and the client must not load it early
		if out := d.isthmus(t, "west", "explain", "route", "--from", clientPodName+".shop", "--to", "greeter:7100", "-o", "json"); !strings.Contains(out, `"healthy":true`) {
			return out
		}
		return ""
	})
	conn, err := d.pod.dial(t, d.addresses["greeter.shop.svc.cluster.local"]+":7100")
	if err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(conn)
	if line, err := in.ReadString('\n'); line != "hello\n" {
		t.Fatalf("the server's greeting is %q (error: %v)", line, err)
	}
	sent := bytes.Repeat([]byte("0123456789abcde\n"), 4096)
	go func() {
		_, _ = conn.Write(sent) // a failure shows as a short reply
		_ = conn.(*net.TCPConn).CloseWrite()
	}()
	if got, err := io.ReadAll(in); err != nil || string(got) != string(sent)+"bye\n" {
		t.Errorf("after a half-close the client has %d bytes (error: %v), want %d", len(got), err, len(sent)+4)
	}
}

func movesToUnloadedHost(t *testing.T, d onDemand) {
	done := make(chan calls, 1)
	d.afterRequests(t, 50, "spare2", []string{"west"}, func() {
		go func() {
			defer close(done)
			done <- d.call(t, "west", spare(2)+":8080", "--rps", "100", "--count", "800")
		}()
	})
	d.apply(t, "west", fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: moved, namespace: shop}, spec: {hosts: [spare2], http: [{route: [{destination: {host: %s}}]}]}}", spare(3)))
	if got := <-done; got.Failed != 0 || got.Requests == 0 {
		t.Error(got)
	}
	eventually(t, deadline, func() string {
		if got := d.call(t, "west", spare(2)+":8080"); got.Failed != 0 {
			t.Fatal(got)
		}
		if d.sent(t, "west", "spare3") == 0 {
			return "no request has gone to the new target"
		}
		return ""
	})
}

func loadsWithoutControlPlane(t *testing.T, d onDemand) {
	for i, c := range []struct{ fault, reason string }{{"freeze", "did not respond"}, {"kill", "is unreachable"}} {
		byName, byAddress := spare(10+2*i), spare(11+2*i)
		// A load restarts the stream's keepalive timer, so a frozen control plane still counts as connected below.
		eventually(t, deadline, func() string {
			if err := d.fetch(t, spare(7+i)); err != nil {
				return err.Error()
			}
			return ""
		})
		d.awaitReserved(t, "west", clientPodName, byName, anyListener, true)
		d.awaitReserved(t, "west", clientPodName, byAddress, anyListener, true)
		unknown := fmt.Sprint("240.254.0.", i+1)
		d.fault(t, c.fault, "west/controlplane")
		d.mustFetch(t, spare(0), spare(1), d.addresses[spare(0)])
		for _, unused := range []string{spare(spareServices + i), unknown} {
			if err := d.fetch(t, unused); err == nil || strings.Contains(err.Error(), "imeout") {
				t.Errorf("%s: a request to %s: %v, want an immediate error", c.fault, unused, err)
			}
		}
		d.mustFetch(t, byName, d.addresses[byAddress])
		d.fault(t, "restore", "west/controlplane")
		eventually(t, deadline, func() string {
			if out := d.try(t, "west", "", "check").stdout; !strings.Contains(out, "could not load "+unknown) || !strings.Contains(out, c.reason) {
				return c.fault + ": check does not give the reason:\n" + out
			}
			return ""
		})
		d.awaitLoaded(t, clientPodName, byAddress, true)
		d.mustFetch(t, byName, d.addresses[byAddress])
	}

	// The set of hosts outlives the sidecar.
	if got := d.call(t, "west", spare(4)+":8080"); got.Failed != 0 {
		t.Fatal(got)
	}
	eventually(t, deadline, func() string {
		if cache, err := cachedResources(filepath.Join(d.dir, "west", "workload", "caller-us-a")); !bytes.Contains(cache, []byte("outbound|8080||"+spare(4))) {
			return fmt.Sprint("the host is not cached: ", err)
		}
		return ""
	})
	d.persisted(t, "west")
	d.fault(t, "kill", "west/controlplane")
	d.fault(t, "kill", "west/caller-us-a/sidecar")
	d.fault(t, "restore", "west/caller-us-a/sidecar")
	if got := d.call(t, "west", spare(4)+":8080"); got.Failed != 0 {
		t.Error("after a restart without a control plane: ", got)
	}
	d.fault(t, "restore", "west/controlplane")
	eventually(t, deadline, func() string {
		if err := d.fetch(t, spare(5)); err != nil {
			return err.Error()
		}
		return ""
	})
}

// followsSidecar preloads hosts, and checks that a connection keeps its listener when the Sidecar no longer lists it.
func followsSidecar(t *testing.T, d onDemand) {
	sidecar := "{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: preload, namespace: shop}, spec: {workloadSelector: {labels: {app: client}}, egress: [{hosts: [%s]}]}}"
	for i, c := range []struct{ on, off string }{
		{fmt.Sprintf(sidecar, "'*/*', ./"+spare(14)+", ./"+spare(15)), fmt.Sprintf(sidecar, "'*/*'")},
		{fmt.Sprintf(sidecar, "./"+spare(16)+", ./"+spare(17)), fmt.Sprintf(sidecar, "'*/*'")},
	} {
		connected, idle := spare(14+2*i), spare(15+2*i)
		d.apply(t, "west", c.on)
		d.awaitLoaded(t, clientPodName, connected, true)
		d.awaitLoaded(t, clientPodName, idle, true)
		if _, err := d.pod.dial(t, d.addresses[connected]+":8080"); err != nil {
			t.Fatal(err)
		}
		d.apply(t, "west", c.off)
		d.awaitLoaded(t, clientPodName, idle, false)
		if !d.has(t, clientPodName, connected) {
			t.Errorf("the listener of %s was removed while it had a connection", connected)
		}
	}
}

// loadsAll turns load on demand off and on again in east, which has few hosts.
func loadsAll(t *testing.T, d onDemand) {
	for _, setting := range []string{"All", "OnDemand"} {
		d.apply(t, "east", "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/load-hosts: "+setting+"}}, spec: {}}")
		eventually(t, deadline, func() string {
			listeners := d.isthmus(t, "east", "proxy", "config", "listener", "caller-eu-a.shop")
			complete := regexp.MustCompile(`route ratings.shop.svc.cluster.local:8080 +active`).MatchString(listeners)
			guarded := regexp.MustCompile(`15001 +to 240.240.0.0/12 +cluster on_demand`).MatchString(listeners)
			if !complete && !guarded {
				t.Fatalf("%s: a connection to a missing listener would bypass the agent:\n%s", setting, listeners)
			}
			if complete == guarded || complete != (setting == "All") {
				return setting + ":\n" + listeners
			}
			return ""
		})
		if got := d.call(t, "east", "reviews"+domain, "--count", "10"); got.Failed != 0 {
			t.Errorf("%s: %v", setting, got)
		}
	}
}
