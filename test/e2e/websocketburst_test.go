//go:build long

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// poolRule is a DestinationRule for an exported service.
func poolRule(service, pool string) string {
	return "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: " + service + ", namespace: shop}, " +
		"spec: {host: " + service + domain + ", trafficPolicy: {" + pool + "}}}"
}

// TestWebSocketBursts runs proxies with few file descriptors, so that a few hundred WebSockets reach their limits.
func TestWebSocketBursts(t *testing.T) {
	d := upWithDescriptors(t, floodDescriptors, "--clusters", "2", "--no-app")
	bed := testbed.New(t, d.dir)
	d.apply(t, "east", poolRule("shared", "connectionPool: {http: {http1MaxPendingRequests: 10}}"))
	d.apply(t, "east", poolRule("dedicated", dedicatedPool))
	bed.Server(t, "west", "shared", "shared-1")
	bed.Server(t, "west", "dedicated", "dedicated-1")
	clients := []*testbed.Pod{bed.Client(t, "east", "one"), bed.Client(t, "east", "two"), bed.Client(t, "east", "three")}
	burst := loadgen.Burst{Protocol: loadgen.WebSocket, Count: 370} // a sidecar accepts 384 connections
	await := func(t *testing.T, client *testbed.Pod, service string, p loadgen.Protocol) {
		eventually(t, time.Minute, func() string { return client.Burst(t, service, loadgen.Burst{Protocol: p, Count: 1})[0].Err })
	}
	for _, c := range clients {
		await(t, c, "shared", loadgen.HTTP)
	}

	t.Run("the first WebSockets exceed a pending limit", func(t *testing.T) {
		if got := clients[0].Burst(t, "shared", burst); len(got.Failed()) > 0 {
			t.Error(got)
		}
	})
	t.Run("a server gets more streams than it has descriptors", func(t *testing.T) {
		var runs []*testbed.Run
		for _, c := range clients {
			run := c.Start(t, loadgen.Config{Host: testbed.Host("shared"), Burst: burst})
			run.Await(t, "every handshake", func(rs loadgen.Requests) bool { return len(rs) == burst.Count })
			runs = append(runs, run)
		}
		var all loadgen.Requests
		for _, run := range runs {
			all = append(all, run.Stop(t).Requests...)
		}
		rejected := all.Where(func(r loadgen.Request) bool { return r.Err == "bad status" })
		if served := len(all.ServedBy("west/shared-1")); served != 384 || served+len(rejected) != len(all) {
			t.Errorf("%v; want 384 served, and an error status for the rest", all)
		}
		await(t, clients[0], "shared", loadgen.WebSocket)
	})
	t.Run("dedicated connections are retried at a stalled gateway", func(t *testing.T) {
		await(t, clients[0], "dedicated", loadgen.WebSocket)
		d.fault(t, "freeze", "west/gateway")
		clients[0].Burst(t, "dedicated", burst)
		d.fault(t, "restore", "west/gateway")
		await(t, clients[0], "dedicated", loadgen.WebSocket)
	})

	doc, err := bed.Control().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, cluster := range doc.Clusters {
		for _, co := range cluster.Components {
			if log, _ := os.ReadFile(co.Log); strings.Contains(string(log), "envoy exited") {
				t.Errorf("the Envoy of %s/%s exited:\n%s", cluster.Name, co.Name, tail(string(log), 5))
			}
		}
	}
}
