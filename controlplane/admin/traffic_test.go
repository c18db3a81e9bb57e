package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// calling is a server of east, whose web has called reviews in west.
func calling() *meshServer {
	snapshot := member("shop")
	web := &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web-1"}, Labels: map[string]string{"app": "web", "version": "v1"}}
	name, reviews := mesh.ServiceName{Namespace: "shop", Name: "web"}, mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	snapshot.Workloads = immutable.From(map[mesh.WorkloadName]*mesh.Workload{web.Name: web})
	snapshot.Services = immutable.From(map[mesh.ServiceName]*mesh.Service{name: {Name: name}, {Namespace: "shop", Name: "idle"}: {}})
	snapshot.Backends = immutable.From(map[mesh.ServiceName]*mesh.Backends{name: {Instances: []*mesh.Workload{web}}})
	snapshot.Imports = immutable.From(map[mesh.ServiceName]*mesh.Import{reviews: {Exporters: []mesh.Exporter{{Cluster: "west", Remote: &mesh.ExportedService{}}, {Cluster: "east"}}}})
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	self := traffic.Of("east", web)
	c := traffic.Counts{Requests: 10}
	c.Buckets[3] = 10
	store.Add(time.Now(), "east", traffic.Series{Source: self, Destination: traffic.Party{Cluster: "west", Namespace: "shop"}, Service: reviews.ClusterSetHost(), Protocol: mesh.HTTP, Code: 200}, c)
	return &meshServer{config: Config{State: showing(snapshot), Telemetry: Telemetry{Traffic: store}}}
}

func TestStat(t *testing.T) {
	s := calling()
	for _, test := range []struct {
		why     string
		request *adminpb.StatRequest
		want    []string
	}{
		{"what could be called has a row", &adminpb.StatRequest{Kind: "service"}, []string{"shop/reviews west 10 fresh", "shop/web east 0 fresh"}},
		{"one of them", &adminpb.StatRequest{Kind: "service", Name: "web", Namespace: "shop"}, []string{"shop/web east 0 fresh"}},
		{"another namespace has nothing", &adminpb.StatRequest{Kind: "service", Namespace: "hr"}, nil},
		{"workloads are those of this cluster, and of others by what was called", &adminpb.StatRequest{Kind: "workload"}, []string{"shop/web-v1 east 0 fresh"}},
		{"every member is a cluster", &adminpb.StatRequest{Kind: "cluster", WindowMs: 10_000}, []string{"/east east 0 fresh", "/west west 10 fresh"}},
		{"the calls of a namespace, by cluster", &adminpb.StatRequest{Kind: "cluster", Namespace: "shop"}, []string{"/east east 0 fresh", "/west west 10 fresh"}},
		{"and of another one", &adminpb.StatRequest{Kind: "cluster", Namespace: "hr"}, []string{"/east east 0 fresh", "/west west 0 unknown"}},
	} {
		response, err := s.Stat(t.Context(), test.request)
		var got []string
		for _, r := range response.GetStats() {
			got = append(got, fmt.Sprintf("%s/%s %s %d %s", r.GetNamespace(), r.GetName(), r.GetCluster(), r.GetCalls().GetNumber(), r.GetState()))
		}
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: %v gives %q, %v, want %q", test.why, test.request, got, err, test.want)
		}
	}
	for why, request := range map[string]*adminpb.StatRequest{"no such kind": {Kind: "planet"}, "a window that ends before it begins": {Kind: "service", WindowMs: -1}, "one that never begins": {Kind: "service", WindowMs: math.MaxInt64}} {
		if _, err := s.Stat(t.Context(), request); hint.CodeOf(err) != "usage" {
			t.Errorf("%s: %v, want wrong usage", why, err)
		}
	}
}

// edgesTo is a stream that keeps what is sent.
type edgesTo struct {
	grpc.ServerStream
	ctx   context.Context
	edges []*adminpb.Edge
	parts int
}

func (e *edgesTo) Context() context.Context { return e.ctx }

func (e *edgesTo) Send(r *adminpb.EdgesResponse) error {
	e.edges, e.parts = append(e.edges, r.GetEdges()...), e.parts+1
	return nil
}

// TestManyEdges: they come in parts, each once, in the order of their names.
func TestManyEdges(t *testing.T) {
	s := calling()
	store := s.config.Telemetry.Traffic.(*telemetry.Store)
	for i := range 2*edgesAtOnce + 1 {
		from := traffic.Party{Cluster: "east", Namespace: "shop", Workload: fmt.Sprintf("web-%04d", i)}
		store.Add(time.Now(), "east", traffic.Series{Source: from, Destination: traffic.Party{Cluster: "west"}, Service: "reviews.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 200}, traffic.Counts{Requests: 1})
	}
	parts := edgesTo{ctx: t.Context()}
	if err := s.Edges(&adminpb.EdgesRequest{}, &parts); err != nil || parts.parts != 3 || len(parts.edges) != 2*edgesAtOnce+2 {
		t.Errorf("%d edges in %d parts, %v", len(parts.edges), parts.parts, err)
	}
	if !slices.IsSortedFunc(parts.edges, func(a, b *adminpb.Edge) int {
		return strings.Compare(a.GetSource().GetWorkload(), b.GetSource().GetWorkload())
	}) {
		t.Error("they are not in order")
	}
}

func TestEdges(t *testing.T) {
	s := calling()
	for name, want := range map[string]int{"": 1, "web-v1": 1, "reviews": 1, "payroll": 0} {
		parts := edgesTo{ctx: t.Context()}
		if err := s.Edges(&adminpb.EdgesRequest{Name: name}, &parts); err != nil || len(parts.edges) != want {
			t.Errorf("edges of %q: %v, %v, want %d", name, parts.edges, err, want)
		}
	}
	parts := edgesTo{ctx: t.Context()}
	_ = s.Edges(&adminpb.EdgesRequest{ByCluster: true}, &parts)
	if e := parts.edges[0]; e.GetSource().GetCluster() != "east" || e.GetSource().GetWorkload() != "" || e.GetCallers().GetNumber() != 10 || e.Servers != nil || e.Lost != nil {
		t.Errorf("between clusters: %v; west has told nothing", e)
	}
}

func TestCheckTraffic(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		why       string
		connected bool
		heard     time.Time
		status    health.Status
		says      string
	}{
		{"nobody is there", false, time.Time{}, health.OK, "proxies are reporting"},
		{"they tell", true, now, health.OK, "proxies are reporting"},
		{"they never did", true, time.Time{}, health.Warn, "none has reported"},
		{"they have stopped to", true, now.Add(-time.Minute), health.Warn, "for 60 s"},
	} {
		got := checkTraffic([]*adminpb.Proxy{{Connected: test.connected}}, now, test.heard)
		if got.Status != test.status || !strings.Contains(got.Message, test.says) {
			t.Errorf("%s: %v, want %s with %q", test.why, got, test.status, test.says)
		}
	}
}

// TestRules: what proxies call a rule leads to its object.
func TestRules(t *testing.T) {
	state := ratings(t)
	snapshot := state.Snapshot()
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	host := mesh.ServiceName{Namespace: "shop", Name: "ratings"}.LocalHost()
	caller := traffic.Of("east", snapshot.Workloads.At(mesh.WorkloadName{Namespace: "shop", Name: "ratings-a"}))
	for _, to := range []string{"ratings-a", "ratings-a", "ratings-a", "ratings-b"} {
		server := traffic.Of("east", snapshot.Workloads.At(mesh.WorkloadName{Namespace: "shop", Name: to}))
		series := traffic.Series{Source: caller, Destination: server, Service: host, Protocol: mesh.HTTP, Code: 200, Route: "shop/ratings[0]"}
		store.Add(time.Now(), "east", series, traffic.Counts{Requests: 1, Buckets: [len(traffic.Bounds) + 1]uint64{1: 1}})
	}
	s := explainer(t, state).(*meshServer)
	s.config.State, s.config.Telemetry.Traffic = fakeState{showing(snapshot).snapshot, s.config.State.Folded()}, store
	response, err := s.Stat(t.Context(), &adminpb.StatRequest{Kind: "route", Namespace: "shop", Name: "ratings"})
	if err != nil || len(response.GetStats()) != 1 {
		t.Fatalf("%v, %v, want the one rule", response, err)
	}
	if r := response.GetStats()[0]; r.GetObject() != "VirtualService shop/ratings" || r.GetRule() != "http[0]" || r.GetCluster() != "east" || r.GetCalls().GetNumber() != 4 {
		t.Errorf("got %v", r)
	}
	if response, err := s.Stat(t.Context(), &adminpb.StatRequest{Kind: "gateway"}); err != nil || len(response.GetStats()) != 0 {
		t.Errorf("gateways: %v, %v; nothing is exported", response, err)
	}
	answer, err := s.Explain(t.Context(), &adminpb.ExplainRequest{From: "ratings-a.shop", Host: "ratings", Path: "/"})
	if err != nil {
		t.Fatal(err)
	}
	for _, share := range answer.GetShares() {
		if share.Measured == nil || share.GetMeasured() != share.GetPredicted() {
			t.Errorf("of 4 calls 3 went to subset a, 1 to b: %v", share)
		}
	}
}
