//go:build named

package checks

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// noControlPlane is how long east has no control plane.
	noControlPlane = 5 * time.Minute
	// longestHang is the 30 s of the DestinationRule, the 20 s between an agent's checks, and 10 s for a slow machine.
	longestHang = time.Minute

	incidentValues = "controlPlane.replicas=1,controlPlane.metricsService=true,gateway.replicas=1,edge.enabled=false"
)

// TestIncidents has a PostgreSQL primary and an API in west. East has their clients, a streaming replica, nginx and Prometheus.
func TestIncidents(t *testing.T) {
	east, west := clusters[0], clusters[1]
	for _, c := range clusters[:2] {
		t.Cleanup(func() { c.removeReplaced(t) })
		c.diagnoseOnFailure(t)
	}
	federate(t, east, west, "shop", incidentValues, incidentValues)
	east.routeByHost(t)
	startIncidentShop(t, east, west)
	alerts := startPrometheus(t, east)
	importedAt := func() string {
		return east.kubectl(t, "-n", "shop", "get", "serviceimports", "-o", "jsonpath={.items[*].spec.ips}")
	}
	addresses, pods := importedAt(), containerIDs(t, east, west)
	alerts.expect(t, nil, "Isthmus")

	incident := func(name string, mayFail bool, play func(t *testing.T)) {
		ok := t.Run(name, func(t *testing.T) {
			end := east.loggedLoad(t, io.Discard, "visitor", 10, "--for", "30m", "http://nginx:8080/")
			play(t)
			awaitWrites(t, east)
			east.shell(t, "shop", "visitor-shell/program", "curl -sSf -m 5 nginx:8080", west.Name)
			l := end()
			t.Logf("figure: requests through nginx: %s", l.text)
			if l.Failed > 0 && !mayFail {
				t.Errorf("%d of %d requests failed", l.Failed, l.Sent)
			}
		})
		if !ok {
			t.FailNow()
		}
	}
	incident("no control plane", false, func(t *testing.T) { withoutControlPlane(t, east, alerts) })
	incident("link cut", true, func(t *testing.T) {
		west.fault(t, "link-cut")
		defer west.fault(t, "link-heal")
		alerts.expect(t, []string{"IsthmusMemberDown", "IsthmusConnectionsFail"}, "IsthmusControlPlaneDown", "IsthmusProxiesDisconnected")
	})
	incident("deleted namespace", false, func(t *testing.T) { withoutNamespace(t, east, alerts) })

	if now := importedAt(); now != addresses {
		t.Errorf("the clusterset IPs were %s, and are %s", addresses, now)
	}
	if now := containerIDs(t, east, west); now != pods {
		t.Errorf("containers have restarted; before:\n%s\nafter:\n%s", pods, now)
	}
	verifyWrites(t, east, west)
}

// routeByHost gives the cluster the setting that every user from Istio has.
func (c *cluster) routeByHost(t *testing.T) {
	const settings = "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default}, spec: {routeByHost: true}}"
	c.kubectl(t, "-n", system, "apply", "-f", savedFile(t, "---\n"+settings))
}

func savedFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "objects.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func containerIDs(t *testing.T, in ...*cluster) string {
	var all []string
	for _, c := range in {
		all = append(all, strings.Fields(c.kubectl(t, "-n", "shop", "get", "pods", "-o", "jsonpath={..containerID}"))...)
	}
	slices.Sort(all) // JSONPath visits fields in a random order
	return strings.Join(all, " ")
}

func stopControlPlane(t *testing.T, c *cluster) {
	c.scale(t, system, "isthmus-controlplane", 0)
	c.kubectl(t, "-n", system, "wait", "pods", "-l", controlPlanes, "--for=delete", "--timeout=2m")
}

// withoutControlPlane ends the outage with a pod's first calls, each of which has one attempt.
func withoutControlPlane(t *testing.T, east *cluster, alerts prometheus) {
	get := func(object, path string) string {
		return strings.TrimSpace(east.kubectl(t, "-n", "shop", "get", object, "-o", "jsonpath={"+path+"}"))
	}
	const query, identity = "psql -U postgres -At -c 'select 6 * 7' -h ", "/ns/shop/sa/default"
	firstCalls := map[string]string{
		"curl -sSf -m 20 api.shop.svc.clusterset.local:8080":                                identity,
		"curl -sSf -m 20 " + get("service/visitor", ".spec.clusterIP") + ":8080":            identity,
		"curl -sSf -m 20 " + get("endpoints/visitors", ".subsets..addresses..ip") + ":8080": identity,

		query + "pg.shop.svc.clusterset.local":                   "42",
		query + "primary.west.members.shop.svc.clusterset.local": "42",
		query + "replica": "42",
	}
	time.Sleep(20 * time.Second) // a new Service enters the reserve within 10 s, which nothing reports
	failed := strings.Count(writerLog(t, east), "failed")
	stopControlPlane(t, east)
	begin := time.Now()
	alerts.expect(t, []string{"IsthmusControlPlaneDown", "IsthmusProxiesDisconnected"}, "IsthmusConnectionsFail")
	time.Sleep(noControlPlane - time.Since(begin))
	for call, want := range firstCalls {
		if out, err := east.exec(t, spdyStreams, "shop", "unused/program", "", "sh", "-c", call); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %q (%v), want %q", call, out, err, want)
		}
	}
	east.scale(t, system, "isthmus-controlplane", 1)
	east.green(t)
	if now := strings.Count(writerLog(t, east), "failed"); now != failed {
		t.Errorf("%d writes failed", now-failed)
	}
}

// withoutNamespace deletes the authority cluster's isthmus-system, and follows docs/operations/recover.md with a backup.
func withoutNamespace(t *testing.T, east *cluster, alerts prometheus) {
	backup := savedFile(t, east.kubectl(t, "-n", system, "get", "secrets", "-l", "isthmus.dev/state", "-o", "yaml"))
	east.kubectl(t, "delete", "namespace", system, "--timeout=5m")
	alerts.expect(t, []string{"IsthmusControlPlaneDown"})

	east.isthmus(t, "", append([]string{"install", "--set", incidentValues}, images...)...)
	east.routeByHost(t)
	stopControlPlane(t, east)
	east.kubectl(t, "-n", system, "delete", "secrets", "-l", "isthmus.dev/state")
	east.kubectl(t, "create", "-f", backup)
	east.scale(t, system, "isthmus-controlplane", 1)
	east.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout=3m")
	time.Sleep(20 * time.Second) // the proxies reconnect before an administrator confirms
	eventually(t, "confirm the members", func() error {
		_, err := east.tryIsthmus(t, "", "cluster", "confirm", "--yes")
		return err
	})
	east.green(t)
}

// verifyWrites compares the writer's log with both databases. The writer prints a line for each result, so a gap is a hang.
func verifyWrites(t *testing.T, east, west *cluster) {
	var acknowledged []string
	var last time.Time
	var longest time.Duration
	log := writerLog(t, east)
	for line := range strings.Lines(log) {
		fields := strings.Fields(line)
		at, err := time.Parse(time.RFC3339Nano, fields[0])
		if err != nil {
			t.Fatal(err)
		}
		if len(acknowledged) > 0 {
			longest = max(longest, at.Sub(last))
		}
		last = at
		if len(fields) == 3 && fields[1] == "acknowledged" {
			acknowledged = append(acknowledged, fields[2])
		}
	}
	t.Logf("figure: %d writes acknowledged, %d sessions failed, longest wait %.0f s", len(acknowledged),
		strings.Count(log, "session failed"), longest.Seconds())
	if longest > longestHang {
		t.Errorf("the writer waited %v for a result, want at most %v", longest, longestHang)
	}
	count := fmt.Sprintf("select count(*) from orders where id in (%s)", strings.Join(acknowledged, ","))
	for pod, c := range map[string]*cluster{"primary": west, "replica": east} {
		eventually(t, "the "+pod+" has every acknowledged write", func() error {
			out, err := c.exec(t, spdyStreams, "shop", pod+"/program", count, "psql", "-U", "postgres", "-At", "-h", "/tmp")
			return unless(strings.TrimSpace(out) == fmt.Sprint(len(acknowledged)), "it has %q of %d: %v", out, len(acknowledged), err)
		})
	}
}
