//go:build faults

package checks

import (
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// natClient has curl, psql and pgbench in one container, and the HTTP load generator in another.
const natClient = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: client, namespace: shop}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}, annotations: {kubectl.kubernetes.io/default-container: app}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 65534}
      containers:
      - {name: app, image: "isthmus.local/apps:1", command: [sleep, infinity]}
      - {name: echo, image: "isthmus.local/echo:1"}
`

// natInserts adds 12 rows a second until /tmp/stop exists: 10 in two sessions, and 2 with a connection each. It prints the
// latency of each in microseconds, counted from when it was due. SIGALRM ends pgbench as its -T does.
const natInserts = `cd /tmp; echo 'insert into written values (1)' >sql
bench="pgbench -n -f sql -l -T 900 -h ` + natDatabase + `"
$bench -R 10 -c 2 postgres >&2 & lasting=$!
$bench -R 2 -C postgres >&2 & short=$!
until [ -e stop ]; do sleep 0.5; done
kill -ALRM $lasting $short && wait $lasting && wait $short && cut -d' ' -f3 pgbench_log.*`

// TestBehindNAT runs the manual's page with a cluster that drops every inbound connection. The hub and a third cluster use its
// nginx and PostgreSQL through a root CA rotation, and nginx through a restart of the hub's gateways. Nothing may fail.
func TestBehindNAT(t *testing.T) {
	east, west, shop := clusters[0], clusters[1], clusters[2]
	l := natLab{east: east, shop: shop, callers: map[string]*cluster{"east": east, "west": west}}
	command := l.pageCommand(t, natPage)
	for _, c := range []*cluster{east, west, shop} {
		t.Cleanup(func() { c.removeReplaced(t) })
		c.diagnoseOnFailure(t)
	}
	stillDrops := shop.dropInbound(t, east)
	values := filepath.Join(command.Dir, "values.yaml")
	east.isthmus(t, "", "install", "-f", values, "--set", "gateway.replicas=2", "--cluster", "east", "--federation", "mesh.example.com")
	west.isthmus(t, "", "install", "-f", values)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west"), "cluster", "join", "--token", "-")
	for _, c := range l.callers {
		c.apply(t, "shop", strictShop)
		c.apply(t, "shop", natClient)
	}
	at := runWithCheckpoints(t, command)
	at("serves", func() {
		l.keepsIdentities(t)
		t.Run("rotation", l.rotation)
		t.Run("hub_restart", l.hubRestart)
	})
	// An existing member has a load balancer, which gateway.via must remove.
	at("two-hubs", func() {
		shop.isthmus(t, "", "upgrade", "--set", "gateway.type=LoadBalancer")
		l.awaitPath(t, " via east,west\n")
	})
	at("declared", func() { l.keepsIdentities(t) })
	stillDrops()
	t.Run("undeclared", l.undeclared)
}

// awaitPath waits until the hub's list of clusters has this text.
func (l natLab) awaitPath(t *testing.T, text string) {
	t.Helper()
	eventually(t, "the address of shop-17", func() error {
		out, err := l.east.tryIsthmus(t, "", "cluster", "list")
		return wants(out, err, text)
	})
}

// undeclared removes gateway.via. The member gets a load balancer again, but keeps its hubs until the firewall is open.
func (l natLab) undeclared(t *testing.T) {
	field := func(path string) string {
		return l.shop.kubectl(t, "-n", system, "get", "service", "isthmus-gateway", "-o", "jsonpath={"+path+"}")
	}
	if got := field(".spec.type"); got != "ClusterIP" {
		t.Errorf("with gateway.via, the Service has the type %s, want ClusterIP", got)
	}
	l.shop.isthmus(t, "", "upgrade", "--set", "gateway.via=null")
	own := field(".status.loadBalancer.ingress[0].ip") + ":15443"
	eventually(t, "the member learns that its own address is unreachable", func() error {
		return wants(l.shop.kubectl(t, "-n", system, "logs", "deployment/isthmus-controlplane"), nil, "but not at "+own)
	})
	l.awaitPath(t, " via east,west\n")
	for _, n := range l.shop.Nodes {
		if _, err := kubelab("exec", "--name", l.shop.lab, l.shop.Name+"/"+n.Name, "--", "nft", "flush table inet inbound"); err != nil {
			t.Fatal(err)
		}
	}
	l.awaitPath(t, " "+own+"\n")
	l.keepsIdentities(t)
}

// keepsIdentities checks that nginx sees each client's identity, and not the hub's.
func (l natLab) keepsIdentities(t *testing.T) {
	t.Helper()
	for name, c := range l.callers {
		eventually(t, "nginx sees the client in "+name, func() error {
			out, err := c.inClient("curl -sSf -m 5 " + natURL + "identity")
			return wants(out, err, "URI=spiffe://"+name+".mesh.example.com/ns/shop/sa/default")
		})
	}
}

// failsNoRequest sends GETs and POSTs on a fixed schedule during an event, and 10 s beyond.
func (l natLab) failsNoRequest(t *testing.T, event func()) {
	t.Helper()
	loads := map[string]func() load{}
	for name, c := range l.callers {
		for _, method := range []string{"GET", "POST"} {
			loads["figure: "+method+" from "+name] = c.load(t, "client", method, natURL, natRate)
		}
	}
	event()
	time.Sleep(10 * time.Second)
	noneFailed(t, loads)
}

func (l natLab) rotation(t *testing.T) {
	l.east.inDeployment(t, "client", psql(natDatabase)+" -c 'create table written (n int)'")
	var ends []func() int
	for name, c := range l.callers {
		ends = append(ends, c.insertRows(t, name))
	}
	l.failsNoRequest(t, func() { t.Log(l.east.isthmus(t, "", "trust", "rotate", "--yes", "--timeout", "5m")) })
	acknowledged := 0
	for _, end := range ends {
		acknowledged += end()
	}
	if rows := l.east.inDeployment(t, "client", psql(natDatabase)+" -c 'select count(*) from written'"); rows != strconv.Itoa(acknowledged) {
		t.Errorf("PostgreSQL has %s rows, and has acknowledged %d", rows, acknowledged)
	}
	t.Log(l.east.isthmus(t, "", "trust", "status"))
}

// insertRows starts natInserts. The function that ends it returns the number of rows, and fails the test if pgbench lost a session.
func (c *cluster) insertRows(t *testing.T, name string) (end func() int) {
	var out string
	var err error
	var running sync.WaitGroup
	began := time.Now()
	running.Go(func() { out, err = c.inClient(natInserts) })
	return func() int {
		t.Helper()
		due := int(12 * time.Since(began).Seconds())
		c.inDeployment(t, "client", "touch /tmp/stop")
		running.Wait()
		var ms []float64
		for _, field := range strings.Fields(out) {
			micros, bad := strconv.ParseFloat(field, 64) // pgbench logs "failed" instead of a latency
			ms, err = append(ms, micros/1000), errors.Join(err, bad)
		}
		if err != nil || len(ms) < due*7/10 { // pgbench draws its schedule from a Poisson distribution
			t.Errorf("inserts from %s: %d of about %d succeeded: %v", name, len(ms), due, err)
			return len(ms)
		}
		slices.Sort(ms)
		t.Logf("figure: inserts from %s: 0 of %d failed, p90 %.1f ms, p99 %.1f ms", name, len(ms), ms[len(ms)*90/100], ms[len(ms)*99/100])
		return len(ms)
	}
}

// hubRestart has no PostgreSQL load, because a TCP connection ends with the gateway that carries it.
func (l natLab) hubRestart(t *testing.T) {
	l.failsNoRequest(t, func() {
		old := strings.Fields(l.east.kubectl(t, "-n", system, "get", "pods", "-l", "app.kubernetes.io/component=gateway", "-o", "name"))
		if len(old) != 2 {
			t.Fatalf("the hub has the gateways %v, want two", old)
		}
		began := time.Now()
		l.east.kubectl(t, "-n", system, "rollout", "restart", "deployment/isthmus-gateway")
		l.east.kubectl(t, append([]string{"-n", system, "wait", "--for=delete", "--timeout=5m"}, old...)...)
		t.Logf("figure: both gateways were replaced in %.0f s", time.Since(began).Seconds())
	})
}
