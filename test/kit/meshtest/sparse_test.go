//go:build integration

package meshtest_test

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/meshtest/crowd"
	"isthmus.dev/isthmus/xds"
)

// A member's health summary is listed only while a stream to it is open.
func TestStreamOpensWithTheFirstUseOfAService(t *testing.T) {
	const neighbours = 6
	east := meshtest.Start(t, meshtest.Clusters("east")).Cluster("east")
	east.Stop()
	members := crowd.New(t, crowd.Config{Dir: east.Dir(), Members: peering.DefaultFullMesh + 4, Services: 1}).Members()
	east.Start()
	await := func(what string, holds func() bool) {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("timed out waiting for", what)
			}
		}
	}
	streamed := func() (names []mesh.ClusterName) {
		list, err := east.Federation().ListClusters(t.Context(), &adminpb.ListClustersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range list.GetClusters() {
			if !c.GetSelf() && c.GetPulse() != nil {
				names = append(names, mesh.ClusterName(c.GetName()))
			}
		}
		return names
	}
	for _, member := range members {
		await("the service of "+string(member), func() bool { return east.Knows(crowd.ServiceOf(member, 0), member) })
	}
	await("streams to the neighbours only", func() bool { n := len(streamed()); return n > 0 && n <= neighbours })

	before := streamed()
	exporter := members[slices.IndexFunc(members, func(m mesh.ClusterName) bool { return !slices.Contains(before, m) })]
	host := crowd.ServiceOf(exporter, 0).ClusterSetHost()
	east.Register(meshtest.Instance{Namespace: "shop", Name: "client-1"})
	client, err := east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "client-1", OnDemand: []string{string(host)}})
	if err != nil {
		t.Fatal(err)
	}
	client.Wait("the routes of the host", func(s xds.State) bool { return s.Len(xds.RouteType) == 1 })
	await("one more stream, to the exporter", func() bool {
		now := streamed()
		return slices.Contains(now, exporter) && len(now) <= neighbours+1
	})

	east.Register(meshtest.Instance{Namespace: "shop", Name: "older-1"})
	east.Proxy("shop", "older-1")
	await("streams to all exporters, for a sidecar that holds every host", func() bool { return len(streamed()) == len(members) })
}
