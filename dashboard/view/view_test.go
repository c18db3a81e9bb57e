package view

import (
	"encoding/json"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func calls(number, errors uint64) *adminpb.Calls {
	return &adminpb.Calls{Number: number, Errors: errors, Attempts: number, PerSecond: float64(number) / 60, Took: []uint64{number}}
}

func place(cluster string, healthy, total uint32) *adminpb.ServiceCluster {
	return &adminpb.ServiceCluster{Name: cluster, Healthy: healthy, Total: total}
}

func stat(cluster, state string, c *adminpb.Calls) *adminpb.Stat {
	return &adminpb.Stat{Namespace: "shop", Name: "reviews", Cluster: cluster, State: state, Calls: c}
}

// TestHealth: how a service is follows from where it is and how calls end.
func TestHealth(t *testing.T) {
	for _, test := range []struct {
		why    string
		places []*adminpb.ServiceCluster
		stats  []*adminpb.Stat
		want   Health
	}{
		{"nobody calls it", []*adminpb.ServiceCluster{place("west", 2, 2)}, nil, Well},
		{"calls are answered", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(100, 0))}, Well},
		{"one of a thousand fails", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(1000, 1))}, Well},
		{"one of a hundred fails", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(100, 1))}, Degraded},
		{"six of a hundred fail", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(100, 6))}, Failing},
		{"its only call fails", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(1, 1))}, Degraded},
		{"a quiet cluster fails", []*adminpb.ServiceCluster{place("west", 2, 2), place("north", 2, 2)}, []*adminpb.Stat{stat("west", "fresh", calls(5, 5)), stat("north", "fresh", calls(1000, 0))}, Degraded},
		{"another cluster's clients fail", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{{Namespace: "shop", Name: "reviews", Cluster: "west", Calls: calls(0, 0), RemoteErrors: 150}}, Failing},
		{"the only cluster is dead", []*adminpb.ServiceCluster{{Name: "west", Healthy: 2, Total: 2, Unreachable: "dead", Routing: "demoted"}}, nil, Down},
		{"only its control plane is", []*adminpb.ServiceCluster{{Name: "west", Healthy: 2, Total: 2, Unreachable: "dead", Routing: "served", GatewayUp: true}}, nil, Stale},
		{"an instance is away", []*adminpb.ServiceCluster{place("west", 1, 2)}, nil, Degraded},
		{"all are away", []*adminpb.ServiceCluster{place("west", 0, 2)}, nil, Down},
		{"there are none", []*adminpb.ServiceCluster{place("west", 0, 0)}, nil, Idle},
		{"none, but calls", []*adminpb.ServiceCluster{place("west", 0, 0)}, []*adminpb.Stat{stat("", "fresh", calls(1, 1))}, Down},
		{"a dead cluster had none", []*adminpb.ServiceCluster{{Name: "west", Unreachable: "dead", Routing: "withdrawn"}}, nil, Down},
		{"one cluster has none left, and another answers", []*adminpb.ServiceCluster{place("west", 0, 2), place("north", 2, 2)}, nil, Degraded},
		{"one cluster is silent, and another answers", []*adminpb.ServiceCluster{place("west", 2, 2), place("north", 2, 2)}, []*adminpb.Stat{stat("west", "stale", calls(1, 0))}, Degraded},
		{"the only cluster is silent", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "stale", calls(1, 0))}, Stale},
		{"the only cluster has never told", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("west", "unknown", nil)}, Unknown},
		{"the only cluster is suspect", []*adminpb.ServiceCluster{{Name: "west", Healthy: 1, Total: 2, Unreachable: "suspect", Routing: "demoted"}}, []*adminpb.Stat{stat("west", "fresh", calls(1, 0))}, Stale},
		{"the only cluster is withdrawn", []*adminpb.ServiceCluster{{Name: "west", Healthy: 2, Total: 2, Unreachable: "dead", Routing: "withdrawn"}}, nil, Down},
		{"one cluster is dead, and another is healthy", []*adminpb.ServiceCluster{{Name: "west", Healthy: 2, Total: 2, Unreachable: "dead", Routing: "demoted"}, place("north", 2, 2)}, nil, Degraded},
		{"calls find nobody", []*adminpb.ServiceCluster{place("west", 2, 2)}, []*adminpb.Stat{stat("", "fresh", calls(10, 10))}, Failing},
	} {
		list := &adminpb.ListServicesResponse{Services: []*adminpb.Service{{Namespace: "shop", Name: "reviews", Clusters: test.places}}}
		got := ServicesOf(list, &adminpb.StatResponse{Stats: test.stats, SpanMs: 60_000}).Items[0]
		if got.Health != test.want {
			t.Errorf("%s: %s, want %s", test.why, got.Health, test.want)
		}
	}
}

// TestUnknown: what nobody has told is null for the page, and never 0.
func TestUnknown(t *testing.T) {
	list := &adminpb.ListServicesResponse{Services: []*adminpb.Service{{Namespace: "shop", Name: "reviews", Clusters: []*adminpb.ServiceCluster{place("west", 2, 2)}}}}
	s := ServicesOf(list, &adminpb.StatResponse{Stats: []*adminpb.Stat{stat("west", "unknown", nil)}, SpanMs: 60_000}).Items[0]
	text, err := json.Marshal(s.Calls)
	if want := `{"requests":null,"rps":null,"errors":null,"successRate":null,"p50Ms":null,"p99Ms":null}`; err != nil || string(text) != want {
		t.Errorf("got %s, %v\nwant %s", text, err, want)
	}
}

// TestSum: a service's calls are those of all its places, and of those that found nobody.
func TestSum(t *testing.T) {
	list := &adminpb.ListServicesResponse{Services: []*adminpb.Service{{Namespace: "shop", Name: "reviews", Clusters: []*adminpb.ServiceCluster{place("west", 2, 2)}}}}
	s := ServicesOf(list, &adminpb.StatResponse{SpanMs: 60_000, Stats: []*adminpb.Stat{
		stat("west", "fresh", calls(60, 0)), stat("north", "fresh", calls(30, 0)), stat("", "fresh", calls(30, 30)),
	}}).Items[0]
	if *s.Requests != 120 || *s.RPS != 2 || *s.SuccessRate != 0.75 || len(s.Places) != 2 || s.Places[1].Total != nil {
		t.Errorf("got %d requests, %g/s, %g, places %+v", *s.Requests, *s.RPS, *s.SuccessRate, s.Places)
	}
}

func TestMap(t *testing.T) {
	edge := func(from, to string, c *adminpb.Calls, lost *uint64) *adminpb.Edge {
		return &adminpb.Edge{Source: &adminpb.Party{Cluster: from}, Destination: &adminpb.Party{Cluster: to}, Callers: c, Lost: lost}
	}
	m := MapOf(
		&adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{{Name: "east", State: "ready", Self: true}, {Name: "west", State: "dead"}}},
		&adminpb.StatResponse{SpanMs: 60_000, Stats: []*adminpb.Stat{{Cluster: "east", State: "fresh", Calls: calls(60, 0)}}},
		&adminpb.EdgesResponse{SpanMs: 60_000, Edges: []*adminpb.Edge{
			edge("east", "west", calls(60, 0), new(uint64(0))), edge("east", "west", calls(60, 0), new(uint64(30))), edge("east", "", calls(5, 5), nil), edge("west", "east", calls(1, 0), nil),
		}}, "", 0)
	if len(m.Roads) != 2 || m.Roads[0].Requests != 120 || *m.Roads[0].Lost != 30 || m.Roads[0].Health != Stale || m.Roads[1].Lost != nil {
		t.Errorf("roads %+v", m.Roads)
	}
	if m.Clusters[0].Health != Well || m.Clusters[1].Health != Down || m.Clusters[1].Requests != nil {
		t.Errorf("clusters %+v", m.Clusters)
	}
}

// TestCallers: of what a name appears in, only the calls for the service count.
func TestCallers(t *testing.T) {
	all := Services{[]Service{{Namespace: "shop", Name: "reviews", Places: []Place{{Cluster: "east", Healthy: new(uint32(0))}, {Cluster: "north", Healthy: new(uint32(0))}, {Cluster: "west", Healthy: new(uint32(1))}}}}}
	event := func(cluster, reason string, second int64) *adminpb.Event {
		return &adminpb.Event{Object: "Service shop/reviews", Cluster: cluster, Reason: reason, LastUnixMs: 1000 * second}
	}
	d := DetailOf(all, "shop", "reviews", &adminpb.EdgesResponse{SpanMs: 60_000, Edges: []*adminpb.Edge{
		{Source: &adminpb.Party{Workload: "web"}, ServiceNamespace: "shop", Service: "reviews", Callers: calls(10, 0), Servers: calls(9, 0), Lost: new(uint64(1))},
		{Source: &adminpb.Party{Workload: "reviews"}, ServiceNamespace: "shop", Service: "ratings", Callers: calls(10, 0)},
	}}, []*adminpb.Event{event("east", "NoEndpoints", 1), event("west", "NoEndpoints", 2), event("north", "NoEndpoints", 3), event("north", "HasEndpoints", 4), event("east", "HasEndpoints", 5), event("east", "NoEndpoints", 6)})
	if since := d.Places[0].DownSince; since == nil || since.Unix() != 6 || d.Places[1].DownSince != nil || d.Places[2].DownSince != nil {
		t.Errorf("east is down since %v, north %v, west %v; want second 6 and two of which it is not known", since, d.Places[1].DownSince, d.Places[2].DownSince)
	}
	if len(d.Callers) != 1 || *d.Callers[0].Received != 9 || d.Callers[0].Health != Well {
		t.Errorf("callers %+v", d.Callers)
	}
	if DetailOf(all, "shop", "ratings", nil, nil) != nil {
		t.Error("there is a page about a service that nobody knows")
	}
}

func TestTrust(t *testing.T) {
	got := TrustOf(&adminpb.TrustStatusResponse{Clusters: []*adminpb.TrustCluster{
		{Name: "west", State: "absent", ReportedSecondsAgo: -1}, {Name: "east", State: "ready", Proxies: &adminpb.TrustProxies{Total: 7, Acked: 6}},
	}}, "1.3")
	if got.Clusters[0].Name != "east" || got.Clusters[0].Proxies.Acked != 6 || got.Clusters[1].Proxies != nil || got.Rotation != nil {
		t.Errorf("got %+v", got)
	}
	waits := &adminpb.TrustStatusResponse{Rotation: &adminpb.TrustRotation{}, Gate: &adminpb.TrustGate{WaitingFor: []*adminpb.TrustWaiting{{Cluster: "north", Proxy: "shop/ratings-2"}}},
		Clusters: []*adminpb.TrustCluster{{Name: "east", State: "ready"}, {Name: "north", State: "ready"}}}
	if got := TrustOf(waits, "1.4").Clusters; got[0].Health != Well || got[1].Health != Degraded {
		t.Errorf("a cluster that holds a rotation up is shown as %s, the others as %s", got[1].Health, got[0].Health)
	}
}

// TestEventsOf: a page has the newest events, and no more than somebody reads.
func TestEventsOf(t *testing.T) {
	all := make([]*adminpb.Event, 3*mostEvents)
	for i := range all {
		all[i] = &adminpb.Event{Id: uint64(i)}
	}
	if got := EventsOf(all).Items; len(got) != mostEvents || got[0].ID != 3*mostEvents-1 {
		t.Errorf("%d events, the first %d; want the newest %d", len(got), got[0].ID, mostEvents)
	}
}
