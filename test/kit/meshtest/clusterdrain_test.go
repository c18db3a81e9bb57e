//go:build integration

package meshtest_test

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// A drain moves the clients of both clusters while the authority is down, is shown in both, and outlasts a restart.
func TestDrainNeedsNoAuthorityAndIsStored(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north"))
	west, north, ctx := m.Cluster("west"), m.Cluster("north"), t.Context()
	host := mesh.ServiceName{Namespace: "shop", Name: "reviews"}.ClusterSetHost()
	reviews := meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true}
	client := west.Run(reviews)
	north.Run(reviews)
	prefers := func(cluster string) {
		t.Helper()
		client.Wait("endpoints that prefer "+cluster, func(s xds.State) bool {
			var order []string
			for _, group := range meshtest.Assignment(s, host, 8080).GetEndpoints() {
				if len(group.GetLbEndpoints()) > 0 {
					order = append(order, group.GetLocality().GetSubZone())
				}
			}
			return len(order) == 2 && order[0] == cluster
		})
	}
	set := func(drained bool) {
		t.Helper()
		drain := adminrpc.NewDrainClient(west.Admin())
		if _, err := drain.SetDrained(ctx, &adminrpc.SetDrainedRequest{Drained: drained}); err != nil {
			t.Fatal(err)
		}
		until(t, "north has acknowledged the change and reported its routes", func() bool {
			s, err := drain.DrainStatus(ctx, &adminrpc.DrainStatusRequest{})
			return err == nil && s.GetDrained() == drained && len(s.GetPending()) == 0 &&
				slices.Equal(s.GetUnreachable(), []string{"east"}) && slices.Equal(s.GetAssumed(), []string{"east"})
		})
	}
	prefers("west")
	m.Cluster("east").Stop()
	set(true)
	prefers("north")
	showsDrained(t, west, north)

	west.Restart()
	west.Ready()
	showsDrained(t, west)
	set(false)
	prefers("west")
	if got := north.Status().GetDrainedClusters(); len(got) > 0 {
		t.Errorf("after the undrain, north reports %v as drained", got)
	}
	log, err := west.Trust().Audit(ctx, &adminpb.AuditRequest{Own: true})
	var actions []string
	for _, item := range log.GetItems() {
		actions = append(actions, item.GetAction()+" "+item.GetObject())
	}
	if err != nil || !slices.Equal(actions, []string{"drained west", "undrained west"}) {
		t.Errorf("west's audit log has %q, %v", actions, err)
	}
}

// showsDrained checks that every view of some clusters has west as drained.
func showsDrained(t *testing.T, clusters ...*meshtest.Cluster) {
	t.Helper()
	for _, c := range clusters {
		if got := c.Status().GetDrainedClusters(); !slices.Equal(got, []string{"west"}) {
			t.Errorf("%s: the status has the drained clusters %v", c.Name, got)
		}
		members, err := c.Federation().ListClusters(t.Context(), &adminpb.ListClustersRequest{})
		wrong := func(m *adminpb.Cluster) bool { return m.GetDrained() != (m.GetName() == "west") }
		if err != nil || slices.ContainsFunc(members.GetClusters(), wrong) {
			t.Errorf("%s: the members are %v, %v", c.Name, members, err)
		}
		services, err := c.Mesh().ListServices(t.Context(), &adminpb.ListServicesRequest{Name: "reviews"})
		if err != nil || len(services.GetServices()) != 1 || !slices.ContainsFunc(services.GetServices()[0].GetClusters(),
			func(e *adminpb.ServiceCluster) bool { return e.GetName() == "west" && e.GetDrained() }) {
			t.Errorf("%s: the services are %v, %v", c.Name, services, err)
		}
		checks, err := c.Mesh().Check(t.Context(), &adminpb.CheckRequest{})
		warns := func(c *adminpb.Check) bool { return c.GetId() == "drain" && c.GetStatus() == "warn" }
		if err != nil || !slices.ContainsFunc(checks.GetChecks(), warns) {
			t.Errorf("%s: the checks are %v, %v", c.Name, checks, err)
		}
	}
}
