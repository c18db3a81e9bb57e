//go:build long

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestDashboard takes a real browser through the dashboard of a demo: dashboard/web/tour says what it looks at. It costs calls, for a
// cluster dies meanwhile.
func TestDashboard(t *testing.T) {
	t.Parallel()
	browse(t, nil, "tour", "story", "days")
}

// TestDashboardShowsThePast moves the time slider to before an incident, and checks every page.
func TestDashboardShowsThePast(t *testing.T) {
	t.Parallel()
	browse(t, nil, "past")
}

// TestOverviewAgreesWithClients plays faults, and compares the dashboard's first screen with what the clients count.
func TestOverviewAgreesWithClients(t *testing.T) {
	t.Parallel()
	up(t).tour(t, nil, "overview")
}

// TestOverviewFollowsLostCluster loses a cluster with 50 busy services. dashboard/web/tour/lost.ts checks what the overview shows.
func TestOverviewFollowsLostCluster(t *testing.T) {
	t.Parallel()
	d := up(t, "--no-app", "--clusters", "2")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	d.workload(t, "west", "incident-server", "--name", "server", "-n", "shop", "--label", "app=server", "--drain", "1s",
		"--", self, "delay", "0s").says(t, "listening")
	var services strings.Builder
	client := []string{"--name", "client", "-n", "shop", "--drain", "1s", "--", self}
	for i := 1; i <= 50; i++ {
		fmt.Fprintf(&services, `---
{apiVersion: v1, kind: Service, metadata: {name: s%[1]d, namespace: shop},
  spec: {selector: {app: server}, ports: [{name: http, port: 8080}]}}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: s%[1]d, namespace: shop}}
`, i)
		client = append(client, fmt.Sprintf("http://s%d%s:8080/", i, domain))
	}
	d.apply(t, "west", services.String())
	eventually(t, deadline, func() string {
		if got := d.call(t, "east", "s50"+domain+":8080"); got.ByCode["200"] != 1 {
			return got.String()
		}
		return ""
	})
	d.workload(t, "east", "incident-client", client...).says(t, "calling")
	d.tour(t, nil, "lost")
}
