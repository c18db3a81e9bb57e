//go:build integration

package meshtest_test

import (
	"context"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// TestEvents: what happens in a cluster is told there and in the others, as it happens.
func TestEvents(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// await reads what a cluster tells until each of these was told.
	await := func(at *meshtest.Cluster, want ...string) {
		t.Helper()
		stream, err := at.Mesh().Events(ctx, &adminpb.EventsRequest{Watch: true})
		if err != nil {
			t.Fatal(err)
		}
		left, told := map[string]bool{}, []string{}
		for _, w := range want {
			left[w] = true
		}
		for len(left) > 0 {
			e, err := stream.Recv()
			if err != nil {
				t.Fatalf("waiting for %v: %v; told were %q", left, err, told)
			}
			text := e.GetType() + " " + e.GetReason() + " " + e.GetObject() + " " + e.GetCluster()
			told = append(told, text)
			delete(left, text)
		}
	}
	proxy := west.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
	proxy.Synced()
	await(west, "Normal Connected Proxy shop/reviews-1 west", "Normal Applied Service shop/reviews west", "Normal Exported Service shop/reviews west")
	await(east, "Normal Joined Cluster west east", "Normal Exported Service shop/reviews west")
	until(t, "east sees reviews answer, which is what ends", func() bool {
		list, err := east.Mesh().ListServices(ctx, &adminpb.ListServicesRequest{Name: "reviews", In: "west"})
		return err == nil && len(list.GetServices()) == 1 && list.GetServices()[0].GetClusters()[0].GetHealthy() > 0
	})
	proxy.Report(false)
	await(west, "Warning NoEndpoints Service shop/reviews west")
	await(east, "Warning NoEndpoints Service shop/reviews west")
	west.Stop()
	await(east, "Warning Lost Cluster west east")
	listed := func(unreachable, routing string) func() bool {
		return func() bool {
			list, err := east.Mesh().ListServices(ctx, &adminpb.ListServicesRequest{Name: "reviews", In: "west"})
			if err != nil || len(list.GetServices()) != 1 {
				return false
			}
			c := list.GetServices()[0].GetClusters()[0]
			return c.GetUnreachable() == unreachable && c.GetRouting() == routing
		}
	}
	until(t, "east lists west's endpoints as dead and served, because its gateway responds", listed("dead", "served"))
	west.Start()
	await(east, "Normal Back Cluster west east")
	until(t, "east lists west as reachable", listed("", ""))
}
