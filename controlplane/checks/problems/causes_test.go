package problems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

var deadWest = []*adminpb.Cluster{{Name: "west", State: "dead"}}

func deniedBy(policy string, f flow) flow {
	f.Reporter, f.Code, f.Denial = traffic.Destination, 0, denial.Cause{Reason: denial.Authorization, Policy: policy}
	return f
}

// export makes west an exporter of some services.
func (b *bed) export(names ...string) {
	for _, name := range names {
		service := mesh.ServiceName{Namespace: "shop", Name: name}
		b.Snapshot.Imports = b.Snapshot.Imports.With(map[mesh.ServiceName]*mesh.Import{service: {Exporters: []mesh.Exporter{{Cluster: "west"}}}})
	}
}

// wantCauses compares the list with lines of "severity errors cause: clients".
func (b *bed) wantCauses(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, p := range b.report().Items {
		got = append(got, fmt.Sprintf("%s %d %s: %s", p.Severity, p.Errors, p.Cause, strings.Join(p.Clients, ", ")))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the list (-want +got):\n%s", diff)
	}
}

func TestEachCauseHasItsOwnEntry(t *testing.T) {
	ok, forbidden := calls("a", "web", "east", 200, "", 100), calls("b", "web", "east", 403, "", 9)
	blocked := func(address mesh.Host) flow {
		f := calls("a", "", "", 0, "UH", 1)
		f.Service, f.Backend = address, traffic.BlackHole
		return f
	}
	for why, tt := range map[string]struct {
		flows []flow
		want  []string
	}{
		"errors do not hide a denial": {
			[]flow{ok, calls("a", "web", "east", 500, "", 3), forbidden, deniedBy("shop/night", forbidden)},
			[]string{
				"warning 54 denied by authorization shop/night in east: shop/b in east",
				"warning 18 the server responded with an error (500) in east: shop/a in east",
			},
		},
		"each cause has its own clients": {
			[]flow{calls("a", "web", "east", 500, "", 5), calls("b", "web", "", 503, "FI", 2)},
			[]string{
				"critical 30 the server responded with an error (500) in east: shop/a in east",
				"critical 12 a fault was injected (503 FI): shop/b in east",
			},
		},
		"one cause in two clusters is one entry": {
			[]flow{calls("a", "web", "east", 500, "", 5), calls("a", "web", "west", 500, "", 5)},
			[]string{"critical 60 the server responded with an error (500) in east, west: shop/a in east"},
		},
		"small causes add up to a failing service": {
			[]flow{ok, calls("a", "web", "east", 500, "", 4), calls("a", "web", "east", 504, "UT", 3)},
			[]string{
				"critical 24 the server responded with an error (500) in east: shop/a in east",
				"warning 18 the route's timeout expired (504 UT) in east: shop/a in east",
			},
		},
		"blocked addresses are one entry": {
			[]flow{blocked("192.0.2.1_80"), blocked("2001-db8--1_443")},
			[]string{"critical 12 REGISTRY_ONLY blocks destinations without a Service or ServiceEntry: " +
				"192.0.2.1:80, [2001:db8::1]:443: shop/a in east"},
		},
	} {
		t.Run(why, func(t *testing.T) {
			b := newBed()
			b.pass(time.Minute, tt.flows...)
			b.wantCauses(t, tt.want...)
		})
	}
}

func TestDependencyExplainsOnlyItsOwnClients(t *testing.T) {
	db, both := calls("web", "db", "east", 500, "", 5), []string{"critical calls/shop/web web", "critical calls/shop/db db"}
	t.Run("the client fails in another cluster", func(t *testing.T) {
		b := newBed()
		b.pass(time.Minute, db, calls("a", "web", "north", 502, "", 6))
		b.want(t, both...)
	})
	t.Run("the dependency has recovered", func(t *testing.T) {
		b := newBed()
		b.pass(30*time.Second, db)
		b.pass(30*time.Second, calls("a", "web", "east", 502, "", 6))
		b.want(t, both...)
	})
	t.Run("the dependency fails far less often", func(t *testing.T) {
		b := newBed()
		b.pass(time.Minute, db, calls("a", "web", "east", 502, "", 100))
		b.want(t, both...)
	})
}

func TestLostClusterSaysWhereItsTrafficWent(t *testing.T) {
	b := newBed()
	b.export("web", "pay", "idle")
	b.Lost, b.Unready = deadWest, []*adminpb.Service{{Namespace: "shop", Name: "pay"}}
	b.pass(time.Minute, calls("a", "web", "north", 200, "", 5), calls("a", "pay", "", 503, "UH", 2))
	b.want(t, "critical cluster/west pay web idle")
	want := []adminjson.Failover{
		{Namespace: "shop", Name: "pay", Clusters: []string{}, Requests: 12, Errors: 12, NoEndpoints: true},
		{Namespace: "shop", Name: "web", Clusters: []string{"north"}, Requests: 30},
		{Namespace: "shop", Name: "idle", Clusters: []string{}},
	}
	if diff := cmp.Diff(want, b.report().Items[0].Failovers); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestClusterIsBlamedOnlyForFailuresDuringItsLoss(t *testing.T) {
	noEndpoint := calls("a", "web", "", 503, "UH", 5)
	t.Run("a fault after its return", func(t *testing.T) {
		b := newBed()
		b.export("web")
		b.Lost = deadWest
		b.pass(30*time.Second, noEndpoint)
		b.Lost = nil
		b.pass(10*time.Second, calls("a", "web", "", 503, "FI", 5))
		b.want(t, "critical calls/shop/web web", "warning cluster/west web")
	})
	t.Run("a fault from before its loss", func(t *testing.T) {
		b := newBed()
		b.export("web")
		b.pass(2*time.Minute, noEndpoint)
		b.Lost = deadWest
		b.pass(time.Minute, noEndpoint)
		b.want(t, "critical calls/shop/web web", "warning cluster/west web")
	})
	t.Run("leftover failures stay its own, though no list saw the loss", func(t *testing.T) {
		b := newBed()
		b.export("web")
		b.Lost = deadWest
		b.pass(30*time.Second, noEndpoint)
		b.Lost = nil
		b.pass(20*time.Second, noEndpoint) // its pods are starting
		b.pass(50 * time.Second)
		b.want(t, "warning cluster/west web")
	})
}

func TestEvictedClusterNamesTheServiceThatDeniesIt(t *testing.T) {
	b := newBed()
	b.Lost = deadWest
	b.pass(time.Minute, calls("a", "web", "west", 403, "", 5))
	b.want(t, "warning denials/shop/web web", "warning cluster/west")
}

func TestSinceIsExactAndDoesNotMove(t *testing.T) {
	for why, tt := range map[string]struct {
		flow flow
		lost []*adminpb.Cluster
	}{
		"errors":                           {flow: calls("a", "web", "east", 500, "", 500)},
		"denials":                          {flow: deniedBy("shop/night", calls("a", "web", "east", 0, "", 500))},
		"a cluster":                        {lost: deadWest},
		"a cluster that gossip still sees": {lost: []*adminpb.Cluster{{Name: "west", State: "suspect", LastSeenSeconds: 1}}},
	} {
		for _, unseen := range []time.Duration{20 * time.Second, 7 * time.Minute, 40 * time.Minute} {
			t.Run(fmt.Sprint(why, " after ", unseen), func(t *testing.T) {
				b, ok := newBed(), calls("a", "web", "east", 200, "", 1000)
				b.pass(5*time.Minute+10*time.Second, ok, calls("a", "web", "east", 500, "", 1)) // too few for a problem
				began := b.Now
				b.Lost = tt.lost
				b.pass(unseen, ok, tt.flow)
				since := *b.report().Items[0].Since
				if since.Sub(began).Abs() > 15*time.Second {
					t.Errorf("since %v, but it began at %v", since, began.UTC())
				}
				b.pass(15*time.Minute, ok, tt.flow)
				for _, at := range []time.Time{began.Add(time.Minute), began.Add(10 * time.Minute), b.Now} {
					if got := *b.reportAt(at).Items[0].Since; !got.Equal(since) {
						t.Errorf("at %v, since is %v instead of %v", at.UTC(), got, since)
					}
				}
			})
		}
	}
}

func TestDeadEastWestGatewayIsOneProblem(t *testing.T) {
	b := newBed()
	b.Proxies = []*adminpb.Proxy{{Instance: "isthmus-system/gateway", Kind: string(mesh.EastWest)}, {Instance: "shop/web", Connected: true}}
	for _, id := range []string{"proxies", "gateway", "inbound", "followers"} {
		b.Checks = append(b.Checks, health.Check{ID: id, Status: health.Warn})
	}
	b.want(t, "warning gateway/east-west")
}

func TestMissingIPFamilyIsOneProblem(t *testing.T) {
	b, west := newBed(), []mesh.ClusterName{"west"}
	b.Lost, b.Checks = deadWest, []health.Check{
		{ID: "peers", Status: health.Warn}, {ID: "followers", Status: health.Warn, Members: west},
		{ID: "outbound", Status: health.Warn, Members: west},
		{ID: "ip-family", Status: health.Warn, Members: west, Isolates: true, Message: "no IPv6"},
	}
	b.wantCauses(t, "warning 0 no IPv6: ")
}

func TestListIsStaleWithoutStateOrMetrics(t *testing.T) {
	for _, tt := range []struct {
		ready  bool
		counts health.Status
		want   bool
	}{{true, health.OK, true}, {false, health.OK, false}, {true, health.Warn, false}} {
		b := newBed()
		b.Snapshot.Ready, b.Checks = tt.ready, []health.Check{{ID: "counts", Status: tt.counts}}
		if got := b.report(); got.Current != tt.want || (got.Health == "well") != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
