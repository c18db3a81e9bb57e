//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestFacts: what a control plane believes of its proxies is what is so: of each port of a program for itself, and of
// what an Envoy has taken.
func TestFacts(t *testing.T) {
	whole := t // its workloads live as long: none gets the address of one that others have just talked to
	d := up(t, "--clusters", "2", "--no-app")
	t.Run("a wrong port in somebody's service", func(t *testing.T) { wrongPort(t, whole, d) })
	t.Run("a program that listens for itself only", func(t *testing.T) { listensForItself(t, whole, d) })
	t.Run("a program that can hardly keep up", func(t *testing.T) { staysThough(t, whole, d) })
	t.Run("an Envoy that stands still", func(t *testing.T) { standsStill(t, whole, d) })
}

// checks is the document of `isthmus check`.
type checks struct {
	Checks []struct {
		ID      string `json:"id"`
		Status  string `json:"status"`
		Message string `json:"message"`
		Hint    string `json:"hint"`
	} `json:"checks"`
}

// warned waits until `isthmus check` warns of applications with all those words.
func (d *demo) warned(t *testing.T, cluster string, words ...string) {
	t.Helper()
	eventually(t, 30*time.Second, func() string {
		r := d.try(t, cluster, "", "check", "-o", "json")
		var doc checks
		if err := json.Unmarshal([]byte(r.stdout), &doc); err != nil {
			return r.stdout + r.stderr
		}
		for _, c := range doc.Checks {
			missing := c.ID != "applications" || c.Status != "warn" || c.Hint == ""
			for _, w := range words {
				missing = missing || !strings.Contains(c.Message, w)
			}
			if !missing {
				return ""
			}
		}
		return r.stdout
	})
}

func wrongPort(t, whole *testing.T, d *demo) {
	s := d.workload(whole, "west", "mirror", "--name", "web-1", "-n", "shop", "--service", "web", "--port", "http:8000", "--", program(t), ":8000", "web-1")
	s.says(t, "runs in west")
	answers := func() string {
		if c := d.call(t, "west", "web.shop.svc.cluster.local:8000", "--count", "20"); c.ByCode["200"] != 20 {
			return c.String()
		}
		return ""
	}
	eventually(t, 30*time.Second, answers)
	d.apply(t, "west", `
apiVersion: v1
kind: Service
metadata: {name: wrong, namespace: shop}
spec:
  selector: {app: web}
  ports: [{name: metrics, port: 9999, appProtocol: http}]
`)
	d.removeAtEnd(t, "west", "Service", "wrong")
	d.warned(t, "west", "shop/web-1", "9999") // it was looked at, and is known not to answer
	if why := answers(); why != "" {
		t.Errorf("a service with a wrong port took the workload out of another one: %s", why)
	}
	if c := d.call(t, "west", "wrong.shop.svc.cluster.local:9999"); c.ByCode["503"] != 1 {
		t.Errorf("the wrong port itself: %s", c)
	}
	// As on Kubernetes, the agent does not probe this one, so it stays ready and its sidecar responds.
	d.workload(t, "west", "deaf", "--name", "deaf-1", "-n", "shop", "--service", "deaf", "--port", "http:8001", "--probe", "none",
		"--", "sleep", "600").says(t, "runs in west")
	eventually(t, 30*time.Second, func() string {
		d.call(t, "west", "deaf.shop.svc.cluster.local:8001", "--count", "3")
		if out := d.try(t, "west", "", "check").stdout; !strings.Contains(out, "sidecar could not connect to the application") {
			return out
		}
		return ""
	})
	d.warned(t, "west", "shop/deaf-1 on port 8001")
}

func listensForItself(t, whole *testing.T, d *demo) {
	s := d.workload(whole, "west", "mirror", "--name", "shy-1", "-n", "shop", "--service", "shy", "--port", "http:8000", "--", program(t), "127.0.0.1:8000", "shy-1")
	s.says(t, "shy-1 listens only on 127.0.0.1")
	s.says(t, "hint: configure the application to listen on 0.0.0.0")
	d.warned(t, "west", "only on 127.0.0.1", "shop/shy-1")
}

// staysThough: the only instance is never taken out of service for being late.
func staysThough(t, whole *testing.T, d *demo) {
	d.workload(whole, "west", "busy", "--name", "busy-1", "-n", "shop", "--service", "busy", "--port", "http:8000", "--", program(t)).says(t, "runs in west")
	const host = "busy.shop.svc.cluster.local:8000"
	eventually(t, 30*time.Second, func() string {
		if c := d.call(t, "west", host); c.ByCode["200"] != 1 {
			return c.String()
		}
		return ""
	})
	if c := d.call(t, "west", host, "--count", "16", "--concurrency", "3", "--timeout", "30s", "--method", "POST"); c.Failed != 0 || c.ByCode["200"] != 16 {
		t.Errorf("calls of a busy program: %s", c)
	}
}

// synced tells whether a proxy has taken its clusters and listeners, as its control plane says.
func (d *demo) synced(t *testing.T, cluster, instance string) bool {
	t.Helper()
	var doc proxyStatus
	decode(t, "proxy status", d.isthmus(t, cluster, "proxy", "status", "-o", "json"), &doc)
	for _, p := range doc.Items {
		if p.Instance == instance {
			return p.Clusters.Synced && p.Listeners.Synced
		}
	}
	t.Fatalf("no %s in proxy status of %s: %+v", instance, cluster, doc)
	return false
}

// standsStill stops an Envoy, changes what it is to have, and lets it go on.
func standsStill(t, whole *testing.T, d *demo) {
	d.workload(whole, "east", "mirror", "--name", "still-1", "-n", "shop", "--service", "still", "--port", "http:8000", "--", program(t), ":8000", "still-1").says(t, "runs in east")
	const instance = "shop/still-1"
	// The sidecar must get the new Services, although it does not call them.
	d.apply(t, "east", "{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: still, namespace: shop}, spec: {workloadSelector: {labels: {app: still}}, egress: [{hosts: [./*]}]}}")
	d.removeAtEnd(t, "east", "Sidecar", "still")
	synced := func() string {
		if !d.synced(t, "east", instance) {
			return "not synced"
		}
		return ""
	}
	eventually(t, 30*time.Second, synced)
	pid := d.envoyOf(t, "east", "still-1")
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	for i := range 2 {
		name := fmt.Sprint("fresh", i)
		d.apply(t, "east", fmt.Sprintf("apiVersion: v1\nkind: Service\nmetadata: {name: %s, namespace: shop}\nspec:\n  selector: {app: x}\n  ports: [{name: http, port: 80}]\n", name))
		d.removeAtEnd(t, "east", "Service", name)
	}
	eventually(t, 10*time.Second, func() string {
		if d.synced(t, "east", instance) {
			return "a stopped Envoy is called synced"
		}
		return ""
	})
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if d.synced(t, "east", instance) {
			t.Fatal("a stopped Envoy is called synced after a while")
		}
	}
	// Nobody else waits for it.
	if c := d.call(t, "east", "fresh1.shop.svc.cluster.local"); c.ByCode["503"] != 1 {
		t.Errorf("a service without endpoints, as another proxy knows it: %s", c)
	}
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, synced)
	eventually(t, 30*time.Second, func() string {
		if c := d.call(t, "east", "still.shop.svc.cluster.local:8000"); c.ByCode["200"] != 1 {
			return c.String()
		}
		return ""
	})
}
