//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// pauseAgent stops the agent of a pod's sidecar until resume is called.
func (d *demo) pauseAgent(t *testing.T, cluster, pod string) (resume func()) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.envoyOf(t, cluster, pod)))
	if err != nil {
		t.Fatal(err)
	}
	agent, _ := strconv.Atoi(string(regexp.MustCompile(`PPid:\s*(\d+)`).FindSubmatch(status)[1]))
	if err := syscall.Kill(agent, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	return func() { _ = syscall.Kill(agent, syscall.SIGCONT) } // the demo may have ended
}

// TestExternalTrafficNeedsNoAgent has routeByHost, and Services that declare the ports of an external machine.
func TestExternalTrafficNeedsNoAgent(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "1", "--no-app", "--dns-upstream", fmt.Sprintf("%s:%d", outsideAddress, outsideNames))
	d.machine(t, "east", "outside", outsideAddress)
	d.apply(t, "east", "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, "+
		"spec: {routeByHost: true}}\n"+byHostObjects()+
		shopService("syslog", "selector: {app: none}, ports: [{name: tcp, port: 7001}]"))
	d.workload(t, "east", "", "--name", "menu-1", "-n", "shop", "--label", "app=menu",
		"--", "python3", "-IS", "-c", menuServer).says(t, "ready")
	// Another pod resolves the name, so that the client's first use is by address.
	const resolve = `import socket; print(socket.gethostbyname("unused"), "resolved")`
	resolver := d.workload(t, "east", "", "--name", "resolver", "-n", "shop", "--", "python3", "-IS", "-c", resolve)
	resolver.says(t, " resolved")
	at := regexp.MustCompile(`(\S+) resolved`).FindStringSubmatch(resolver.output())
	l := entryLab{d, d.clientPods(t, "east")["east"]}

	page, err := envoyPage(d.cluster(t, "east"), clientPodName, "/listeners")
	if text := string(page); !strings.Contains(text, "0.0.0.0:8001") || strings.Contains(text, "0.0.0.0:7001") {
		t.Errorf("want port 8001 inspected, and 7001 not, because a Service declares it as TCP; got %v:\n%s", err, text)
	}
	calls := map[string]string{fmt.Sprintf(`get(8001, "example.com", to=%q)`, at[1]): "200"}
	l.expectCalls(t, calls)
	l.expectCalls(t, map[string]string{`get(8001, "example.com", "menu", "menu.shop", "example.com")`: "202 200 200 202"})
	eventually(t, deadline, func() string {
		var edges struct {
			Items []struct {
				Destination struct{ Service string }
				Requests    int
			}
		}
		decode(t, "edges", d.isthmus(t, "east", "edges", "--window", "30m", "-o", "json"), &edges)
		got := map[string]int{}
		for _, e := range edges.Items {
			got[e.Destination.Service] += e.Requests
		}
		if got["PassthroughCluster"] != 2 || got["menu"] != 2 {
			return fmt.Sprintf("want 2 external requests and 2 to menu, got %v", got)
		}
		return ""
	})

	defer d.pauseAgent(t, "east", clientPodName)()
	calls[`get(8001, "example.com", "a.b.example:8001", "example.org.", "192.0.2.1")`] = "202 202 202 202"
	calls[`get(8443, "example.com", tls=True)`] = "202"
	calls[`target("GET", "/a//b/../c?d")`] = "/a//b/../c?d"
	calls[`target("GET", "http://menu/a")`] = "http://menu/a"
	calls[`target("CONNECT", "menu:443")`] = "menu:443"
	l.expectCalls(t, calls)
}
