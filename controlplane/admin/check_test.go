package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// TestUnanswered: a service whose instances are all unwell is named, wherever they are; one that has none yet is not.
func TestUnanswered(t *testing.T) {
	name := func(i int) mesh.ServiceName { return mesh.ServiceName{Namespace: "shop", Name: fmt.Sprint("web-", i)} }
	for _, test := range []struct {
		healthy, total uint32
		services       int
		want           string
	}{
		{1, 2, 1, ""},
		{0, 0, 1, ""},
		{0, 2, 1, "in any cluster for shop/web-0"},
		{0, 2, mostUnanswered + 2, "shop/web-4 and 2 more"},
	} {
		services := map[mesh.ServiceName]*mesh.ExportedService{}
		for i := range test.services {
			services[name(i)] = &mesh.ExportedService{Name: name(i), Slots: []mesh.Slot{{Healthy: test.healthy, Total: test.total}}}
		}
		s := world.Folded{}.Apply(mesh.SetTrust{Trust: member("shop").Trust}, mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Services: services}}).Snapshot()
		if c := checkServices(s, time.Now()); (c.Status == health.OK) != (test.want == "") || !strings.Contains(c.Message, test.want) || (c.Hint == "") != (test.want == "") {
			t.Errorf("%d of %d instances of each of %d services are ready: %v, want %q", test.healthy, test.total, test.services, c, test.want)
		}
	}
}

func TestCheckAndHealth(t *testing.T) {
	l := newLab(t)
	snapshot := member("shop")
	snapshot.Ready = true
	l.snapshot.Store(snapshot)
	response, err := l.mesh.Check(t.Context(), &adminpb.CheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range response.GetChecks() {
		got = append(got, c.GetId()+" "+c.GetStatus())
		if c.GetStatus() != "ok" && c.GetHint() == "" {
			t.Errorf("%s says no hint", c.GetId())
		}
	}
	if diff := cmp.Diff([]string{"registry ok", "state ok", "federation ok", "peers warn", "services ok", "proxies ok"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	served, err := healthpb.NewHealthClient(l.conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil || served.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("health: %v, %v", served, err)
	}
	_, err = adminrpc.NewFederationClient(l.conn).Status(t.Context(), &adminpb.StatusRequest{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("without a Federation: %v", err)
	}
	proxies := []*adminpb.Proxy{{Instance: "shop/a", Connected: true}, {Instance: "shop/b", Connected: true, Clusters: &adminpb.ProxyType{}}}
	if c := checkProxies(2, proxies); c.Status != health.Warn || !strings.Contains(c.Message, "shop/b") {
		t.Errorf("a proxy that is behind: %v", c)
	}
	if c := checkProxies(3, append(proxies, &adminpb.Proxy{Instance: "shop/c", Nack: "no"})); c.Status != health.Fail || !strings.Contains(c.Message, "shop/c") {
		t.Errorf("a proxy that refused: %v", c)
	}
	for why, test := range map[string]struct {
		registered int
		proxies    []*adminpb.Proxy
		want       health.Status
	}{
		"none is connected":               {2, []*adminpb.Proxy{{Instance: "shop/a"}}, health.Fail},
		"none was since the start":        {2, nil, health.Fail},
		"none is registered":              {0, nil, health.OK},
		"one of two is, up to date":       {2, proxies[:1], health.OK},
		"one of two is, the other is not": {2, []*adminpb.Proxy{proxies[0], {Instance: "shop/b"}}, health.Warn},
	} {
		c := checkProxies(test.registered, test.proxies)
		if c.ID != "proxies" || c.Status != test.want || (c.Hint == "") != (test.want == health.OK) {
			t.Errorf("%s: %v, want %s", why, c, test.want)
		}
	}
}

func TestOnlyMembersExpectTheirSidecars(t *testing.T) {
	pod := func(name string, bare bool) mesh.Update {
		return mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: name}, Bare: bare}}
	}
	state := world.Folded{}.Apply(pod("meshed", false), pod("plain", true))
	if got := expectedProxies(state.Snapshot(), 0); got != 0 {
		t.Errorf("%d proxies are expected before the cluster has joined, want 0", got)
	}
	if c := checkMembership(state.Snapshot()); c.Status != health.Warn || !strings.Contains(c.Message, "waiting to join") {
		t.Errorf("before the cluster has joined: %+v", c)
	}
	if got := expectedProxies(state.Apply(mesh.SetTrust{Trust: member("shop").Trust}).Snapshot(), 0); got != 1 {
		t.Errorf("%d proxies are expected in a member, want 1", got)
	}
}
