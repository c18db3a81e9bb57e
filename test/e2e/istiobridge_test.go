//go:build long

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestBridgeToIstio calls west from east. Go stands in for Istio's east-west gateway and sidecar there.
func TestBridgeToIstio(t *testing.T) {
	t.Parallel()
	d, dir, ca := up(t, "--clusters", "2", "--no-app"), t.TempDir(), newIstioCA(t)
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, _, _ := strings.Cut(d.cluster(t, "west").Gateway, ":")
	configure := func(cluster, more string) {
		d.apply(t, cluster, fmt.Sprintf(istioSettings, fmt.Sprintf("{global: true, trustIstio: {cluster.local: [%q]}, "+
			"istioGateways: {west: ['%s:%s']}, %s}", ca.pem, host, istioGatewayPort, more)))
	}
	serve := func(cluster string) *stranger {
		s := d.workload(t, cluster, "istio-cluster", "--name", "new", "-n", "shop", "--service-account", "web", "--label", "app=web",
			"--drain", "1s", "--", program(t), cluster)
		s.says(t, "ready")
		return s
	}
	pod := clientPod{d, "east"}
	write("pair.pem", ca.issue(t, "cluster.local", "impostor"))
	write("subset-", []byte("127.0.0.1"))
	d.machine(t, "west", "istio-cluster", "istio", dir)
	for _, cluster := range []string{"east", "west"} {
		configure(cluster, "meshClusters: [east, west]")
		d.apply(t, cluster, bridgedService)
	}
	d.apply(t, "west", bridgedEntry)
	d.workload(t, "east", "", "--name", clientPodName, "-n", "shop", "--service-account", "good", "--drain", "1s",
		"--", "sh", "-c", "echo ready; exec sleep 3600").says(t, "ready")
	eventually(t, time.Minute, func() string {
		if got, err := pod.curl(t, "http://web.shop:8000"); !strings.Contains(got, "upstream connect error") {
			return fmt.Sprintf("a server with another account: got %q, %v; want a connection error", got, err)
		}
		return ""
	})
	write("pair.pem", ca.issue(t, "cluster.local", "web"))
	everyPortReaches(t, pod, "Istio's pod", "istio")

	local := serve("east")
	everyPortReaches(t, pod, "a local pod comes first", "east")
	local.end(t, syscall.SIGTERM)
	everyPortReaches(t, pod, "failover", "istio")

	serve("west")
	var entry struct{ Spec struct{ Address string } }
	decode(t, "the entry", d.isthmus(t, "west", "get", "workloadentry", "new", "-n", "shop", "-o", "json"), &entry)
	write("subset-old", []byte(entry.Spec.Address))
	d.apply(t, "east", onlyOld)
	everyPortReaches(t, pod, "Istio's gateway chooses a moved pod", "west")
	configure("west", "")
	everyPortReaches(t, pod, "its policy without meshClusters", "")

	d.isthmus(t, "east", "delete", "virtualservice", "web", "-n", "shop")
	d.isthmus(t, "west", "delete", "workloadentry", "old", "-n", "shop")
	for _, cluster := range []string{"east", "west"} {
		d.apply(t, cluster, fmt.Sprintf(istioSettings, "{global: true, meshClusters: [east, west]}"))
	}
	everyPortReaches(t, pod, "after the move", "west")
}

// everyPortReaches waits until one server gets all calls of each protocol. With an empty name, all must fail.
func everyPortReaches(t *testing.T, pod clientPod, stage, server string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		for range 3 {
			for port, version := range map[int]string{8000: "--http1.1", 8001: "--http1.1", 8002: "--http1.1", 8003: "--http2-prior-knowledge"} {
				got, err := pod.curl(t, "--fail", version, fmt.Sprint("http://web.shop:", port))
				if (err != nil) != (server == "") || err == nil && got != server {
					return fmt.Sprintf("%s, port %d: got %q, %v; want %q", stage, port, got, err, server)
				}
			}
		}
		// One line, so that the server reads all of it. Unread bytes turn its close into a reset, which can discard the response.
		got, err := pod.converse(t, "web.shop:8002", strings.Repeat("\x00\x01", 14)+"\r\n")
		if strings.Contains(got, "400") != (server != "") {
			return fmt.Sprintf("%s, opaque bytes: got %q, %v", stage, got, err)
		}
		return ""
	})
}
