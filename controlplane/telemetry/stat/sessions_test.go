package stat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// toDatabase is the series of a client's connections to a database in east.
func toDatabase(by traffic.Reporter, cluster mesh.ClusterName, client string) traffic.Series {
	return traffic.Series{
		Reporter: by, Protocol: mesh.TCP, Service: "db.shop.svc.clusterset.local",
		Source: traffic.Party{Cluster: cluster, Workload: client}, Destination: traffic.Party{Cluster: "east", Workload: "db"},
	}
}

func sessionsAt(store *telemetry.Store, seconds int) string {
	var out []string
	for _, e := range edges(Look(store, begin.Add(time.Duration(seconds)*time.Second), time.Minute, nil), ByWorkload) {
		c := e.Calls()
		out = append(out, fmt.Sprintf("%s: %d open, %d closed, %d cut", e.Source.Cluster, c.Open, c.Number, c.Interrupted))
	}
	return strings.Join(out, "; ")
}

func TestIdleConnectionsAreAnEdge(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	open := telemetry.OpenCounts{toDatabase(traffic.Source, "east", "web"): 3}
	want := map[int]string{90: "east: 6 open, 0 closed, 0 cut", 150: "east: 3 open, 0 closed, 0 cut", 230: "east: 0 open, 0 closed, 0 cut"}
	for s := 0; s <= 400; s += 2 {
		now := begin.Add(time.Duration(s) * time.Second)
		for replica, until := range []int{100, 200} {
			if s < until {
				store.SetOpen(now, telemetry.OpenReport{Cluster: "east", Source: uint64(replica), TTL: 10 * time.Second, Open: open})
			}
		}
		store.Heard(now, "east")
		if got := sessionsAt(store, s); (want[s] != "" || s == 400) && got != want[s] {
			t.Errorf("after %d s: got %q, want %q", s, got, want[s])
		}
	}
	for s := range want {
		if got := sessionsAt(store, s); got != want[s] {
			t.Errorf("looking back at %d s: got %q, want %q", s, got, want[s])
		}
	}
}

func TestGatewayInterruptsOnlyOtherClustersSessions(t *testing.T) {
	store, later := telemetry.New(func() mesh.ClusterName { return "east" }), begin.Add(10*time.Second)
	for _, c := range []mesh.ClusterName{"east", "west"} {
		store.Add(begin, "east", toDatabase(traffic.Destination, c, ""), traffic.Counts{Open: 4})
	}
	for _, c := range []mesh.ClusterName{"east", "west", "north"} { // north's connections were short
		store.Add(later, "east", toDatabase(traffic.Destination, c, ""), traffic.Counts{Closed: 4})
	}
	store.Add(later, "east", toDatabase(traffic.Passing, "east", "gateway"), traffic.Counts{Interrupted: 3})
	want := "east: 0 open, 4 closed, 0 cut; north: 0 open, 4 closed, 0 cut; west: 0 open, 4 closed, 3 cut"
	if got := sessionsAt(store, 12); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyRealPlaintextIsAnEdge(t *testing.T) {
	store, plaintext := telemetry.New(func() mesh.ClusterName { return "east" }), toDatabase(traffic.Destination, "", "")
	total := plaintext
	total.Destination = traffic.Party{Cluster: "west"}
	store.Add(begin, "west", total, traffic.Counts{Opened: 1, Sent: 100})
	if got := sessionsAt(store, 1); got != "" {
		t.Errorf("a summary's totals are the edges %q", got)
	}
	store.Add(begin, "east", plaintext, traffic.Counts{Opened: 1})
	store.Add(begin, "east", plaintext, traffic.Counts{Closed: 1})
	if got, want := sessionsAt(store, 1), ": 0 open, 1 closed, 0 cut"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
