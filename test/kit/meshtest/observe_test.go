//go:build integration

package meshtest_test

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// served is what west's servers count of requests that took 1 to 5 ms.
func served(west *meshtest.Cluster, caller mesh.ClusterName, service string, code uint16, n uint64) {
	s := traffic.Series{
		Reporter: traffic.Destination, Source: traffic.Party{Cluster: caller, Namespace: "shop", Workload: "web"},
		Destination: traffic.Party{Cluster: "west", Namespace: "shop", Workload: service},
		Service:     mesh.ServiceName{Namespace: "shop", Name: service}.ClusterSetHost(), Protocol: mesh.HTTP, Code: code,
	}
	c := traffic.Counts{Requests: n}
	c.Buckets[2] = n
	west.Counts().Add(time.Now(), "west", s, c)
}

// told is what a cluster knows of the calls to west: "CALLER SERVICE CODE" and how many.
func told(c *meshtest.Cluster) map[string]uint64 {
	out := map[string]uint64{}
	for r := range c.Counts().Window(time.Now(), 5*time.Minute).Rows() {
		if r.From == "west" && r.Requests > 0 {
			service, _, _ := mesh.ParseHost(r.Service)
			out[fmt.Sprintf("%s %s %d", r.Source.Cluster, service.Name, r.Code)] += r.Requests
		}
	}
	return out
}

// awaits waits until a cluster knows exactly that.
func awaits(t *testing.T, c *meshtest.Cluster, why string, want map[string]uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		got := told(c)
		delete(got, "west payroll 200") // nobody counts how often it is called below
		if maps.Equal(got, want) {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%s: %s knows %v of west, want %v", why, c.Name, got, want)
		}
	}
}

// TestObserve: a cluster knows what is called in another within seconds: of what it may call how much, and who else calls it only
// if an ObserverGrant says so.
func TestObserve(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north"))
	east, west, north := m.Cluster("east"), m.Cluster("west"), m.Cluster("north")
	for _, name := range []string{"reviews", "payroll"} {
		west.Run(meshtest.Instance{Namespace: "shop", Name: name + "-1", Service: name, Export: name == "reviews"})
	}
	awaitExport(t, east, north)
	served(west, "east", "reviews", 200, 10)
	served(west, "east", "reviews", 503, 1)
	served(west, "north", "reviews", 200, 5)
	served(west, "west", "payroll", 200, 7)
	awaits(t, east, "not granted", map[string]uint64{"east reviews 200": 10, "east reviews 500": 1, " reviews 200": 5})
	awaits(t, north, "not granted", map[string]uint64{"north reviews 200": 5, " reviews 200": 10, " reviews 500": 1})

	west.Apply(`
apiVersion: isthmus.dev/v1alpha1
kind: ObserverGrant
metadata: {name: east, namespace: isthmus-system}
spec: {clusters: [east], namespaces: ["*"], include: [services, callers]}
`)
	// What was counted before it is in force stays as it was told, so something has to be called until it is.
	for begun := time.Now(); told(east)["west payroll 200"] == 0; time.Sleep(100 * time.Millisecond) {
		if served(west, "west", "payroll", 200, 1); time.Since(begun) > meshtest.Patience {
			t.Fatalf("granted, east knows %v of west", told(east))
		}
	}
	served(west, "north", "reviews", 200, 3)
	awaits(t, east, "granted", map[string]uint64{"east reviews 200": 10, "east reviews 500": 1, " reviews 200": 5, "north reviews 200": 3})
	awaits(t, north, "still not granted", map[string]uint64{"north reviews 200": 8, " reviews 200": 10, " reviews 500": 1})
}

// awaitExport waits until clusters know that west exports reviews.
func awaitExport(t *testing.T, clusters ...*meshtest.Cluster) {
	t.Helper()
	for _, c := range clusters {
		for begun := time.Now(); !c.Knows(reviews, "west"); {
			if time.Since(begun) > meshtest.Patience {
				t.Fatalf("%s does not know reviews of west after %s", c.Name, meshtest.Patience)
			}
		}
	}
}
