package stat

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// BenchmarkEdges: 100 workloads call 100 services each, as both ends tell.
func BenchmarkEdges(b *testing.B) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	c := traffic.Counts{Requests: 10, Attempts: 10}
	c.Buckets[2] = 10
	for i := range 100 {
		for j := range 100 {
			s := traffic.Series{Source: party(fmt.Sprintf("east/shop/caller-%d", i)), Destination: party(fmt.Sprintf("east/shop/server-%d", j)),
				Service: mesh.Host(fmt.Sprintf("server-%d.shop.svc.cluster.local", j)), Protocol: mesh.HTTP, Code: 200}
			store.Add(begin, "east", s, c)
			s.Reporter = traffic.Destination
			store.Add(begin, "east", s, c)
		}
	}
	seen := Look(store, begin, time.Minute, nil)
	b.ResetTimer()
	for b.Loop() {
		if n := len(Edges(seen, ByWorkload)); n != 10_000 {
			b.Fatalf("%d edges", n)
		}
	}
}

// TestRoom bounds what it takes meanwhile to tell who calls whom in a large federation: these are megabytes for each who asks.
func TestRoom(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "c0" })
	c := traffic.Counts{Requests: 10}
	c.Buckets[2], c.Buckets[4] = 7, 3
	const clusters, callers = 100, 30
	name := func(i int) mesh.ClusterName { return mesh.ClusterName(fmt.Sprintf("c%d", i%clusters)) }
	for i := range clusters {
		for j := range callers {
			store.Add(begin, name(i), traffic.Series{
				Reporter: traffic.Destination, Source: traffic.Party{Cluster: name(i + j + 1)}, Destination: traffic.Party{Cluster: name(i), Namespace: "shop"},
				Service: mesh.Host(fmt.Sprintf("server-%d.shop.svc.clusterset.local", i)), Protocol: mesh.HTTP,
			}, c)
		}
	}
	seen := Look(store, begin, time.Minute, nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	edges := Edges(seen, ByPair)
	runtime.ReadMemStats(&after)
	if got := (after.TotalAlloc - before.TotalAlloc) / (clusters * callers); len(edges) != clusters*callers || got > 700 {
		t.Errorf("%d edges, want %d, took %d bytes each, want 700 at most", len(edges), clusters*callers, got)
	} else {
		t.Logf("figure: %d bytes an edge", got)
	}
}
