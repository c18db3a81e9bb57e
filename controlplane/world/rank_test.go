package world_test

import (
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Each input of an exporter's rank takes effect when it alone changes, and touches only that exporter's imports.
func TestImportsFollowTheStateOfExporters(t *testing.T) {
	reviews, ratings := mesh.ServiceName{Namespace: "shop", Name: "reviews"}, mesh.ServiceName{Namespace: "shop", Name: "ratings"}
	all, settings := []string{"*"}, mesh.ObjectName{Kind: "MeshSettings"}
	trust := &mesh.Trust{Self: "east"}
	trust.Members = []mesh.Member{{Name: "east"}, {Name: "west", Namespaces: all}, {Name: "north", Namespaces: all}}
	remote := func(cluster mesh.ClusterName, name mesh.ServiceName, c mesh.Catalogue, draining bool) mesh.Update {
		c.Cluster, c.Services = cluster, map[mesh.ServiceName]*mesh.ExportedService{name: {Name: name, Draining: draining}}
		return mesh.SetRemote{Cluster: cluster, Catalogue: &c}
	}
	type rank struct {
		lost, drained bool
		band          uint8
	}
	restarting := mesh.Catalogue{Lost: true, GatewayUp: true}
	for _, c := range []struct {
		why           string
		policy        rule.UnreachablePolicy
		before, after mesh.Catalogue
		draining      bool
		want          rank
	}{
		{why: "only the control plane is down", after: restarting},
		{why: "then the gateway stops", before: restarting, after: mesh.Catalogue{Lost: true}, want: rank{lost: true}},
		{why: "Demote ignores the gateway", policy: rule.UnreachableDemote, after: restarting, want: rank{lost: true}},
		{why: "Withdraw ignores the gateway", policy: rule.UnreachableWithdraw, after: restarting, want: rank{lost: true}},
		{why: "Serve never demotes", policy: rule.UnreachableServe, after: mesh.Catalogue{Lost: true}},
		{why: "the last gateway shuts down", draining: true, want: rank{lost: true}},
		{why: "a drained cluster is not lost", after: mesh.Catalogue{Drained: true}, draining: true, want: rank{drained: true}},
		{why: "another band", before: mesh.Catalogue{LatencyBand: 2}, after: mesh.Catalogue{LatencyBand: 3}, want: rank{band: 3}},
	} {
		before := world.Folded{}.Apply(mesh.SetTrust{Trust: trust}, remote("west", reviews, c.before, c.draining),
			remote("north", ratings, mesh.Catalogue{}, false),
			mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Unreachable: c.policy}}})
		after := before.Apply(remote("west", reviews, c.after, c.draining)).Snapshot()
		e := after.Imports.At(reviews).Exporter("west")
		if got := (rank{e.Lost, e.Drained, e.LatencyBand}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.why, got, c.want)
		}
		if after.Imports.At(ratings) != before.Snapshot().Imports.At(ratings) {
			t.Errorf("%s: another cluster's import has changed", c.why)
		}
	}
}
