package checks

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// sparseValues make a control plane treat a federation of three like a large one. East's only neighbour is then north.
const sparseValues = `controlPlane: {env: [{name: ISTHMUS_TEST_SPARSE_ABOVE, value: "1"}]}`

// idleExporter checks that east streams with west only from the first connection through its edge proxy, and that this
// connection succeeds although west has replaced the pod that east knows.
func (l *mcsLab) idleExporter(t *testing.T) {
	const name = "idle"
	if len(clusters) < 3 {
		t.Fatalf("the lab has %d clusters; pass -clusters 3", len(clusters))
	}
	north, values := clusters[2], filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(values, []byte(sparseValues), 0o600); err != nil {
		t.Fatal(err)
	}
	purgeAfter(t, north)
	north.isthmus(t, "", slices.Concat([]string{"install", "--set", quickValues + ",gateway.replicas=1,edge.enabled=false"}, images)...)
	token := l.east.isthmus(t, "", "cluster", "token", "create", "north", "--namespaces", mcsShared)
	north.isthmus(t, token, "cluster", "join", "--token", "-")
	l.east.isthmus(t, "", "upgrade", "--values", values, "--timeout", "2m")

	l.west.startServer(t, "idle-0", name, injectOn)
	l.west.started(t, "idle-0")
	l.west.exportService(t, name, "selector: {app: idle}, ports: [{name: tcp, port: 7000}]")
	l.east.imports(t, name, l.east.hasEndpoints(t, l.viaEdge(t, "ready")...))
	l.west.startServer(t, "idle-1", name, injectOn)
	l.west.started(t, "idle-1")
	l.west.run(t, "delete", "pod", "idle-0")

	// An exporter in use sends a heartbeat every second. News of an idle one comes with the neighbour's, every 20 s.
	const silent = 8 * time.Second
	eventually(t, "west is idle although its import has an edge port", func() error {
		if age := l.east.heardOf(t, "west"); age < silent {
			return fmt.Errorf("east heard of west %v ago", age)
		}
		return nil
	})
	out, err := l.plain.sh(t, tcpTo(l.east.host(name), 7000))
	if err := wants(out, err, "idle-1"); err != nil {
		t.Fatalf("the first connection: %v", err)
	}
	since := time.Now()
	eventually(t, "east streams with west", func() error {
		if l.east.heardOf(t, "west") >= silent {
			since = time.Now()
		}
		if steady := time.Since(since); steady < 25*time.Second {
			return fmt.Errorf("west's heartbeats have arrived for only %v", steady)
		}
		return nil
	})
}

// heardOf returns how long ago a member's catalogue was last confirmed.
func (c *cluster) heardOf(t *testing.T, member string) time.Duration {
	t.Helper()
	var list struct {
		Items []struct {
			Name      string
			Catalogue *struct{ HeardSecondsAgo float64 }
		}
	}
	out := c.isthmus(t, "", "cluster", "list", "-o", "json")
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, m := range list.Items {
		if m.Name == member && m.Catalogue != nil {
			return time.Duration(m.Catalogue.HeardSecondsAgo * float64(time.Second))
		}
	}
	t.Fatalf("%s has no catalogue of %s: %s", c.Name, member, out)
	return 0
}
