package forecast_test

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func name(s string) mesh.ServiceName { return mesh.ServiceName{Namespace: "shop", Name: s} }

// offers is a cluster that exports services, each with one slot.
func offers(c mesh.ClusterName, services ...string) mesh.Update {
	catalogue := &mesh.Catalogue{Cluster: c, Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	for _, s := range services {
		catalogue.Services[name(s)] = &mesh.ExportedService{
			Name: name(s), Ports: []mesh.Port{{Name: "http", Number: 8080, Protocol: mesh.HTTP}}, Identities: []string{"shop/" + s}, Served: true,
			Slots: []mesh.Slot{{Generation: 1, Zone: string(c) + "-a", Healthy: 1, Total: 1}},
		}
	}
	return mesh.SetRemote{Cluster: c, Catalogue: catalogue}
}

// east has a caller. North, in the same region, and west have reviews; ledger is in north alone.
func east(t *testing.T) world.Folded {
	t.Helper()
	trust := &mesh.Trust{Federation: "mesh.example.com", Self: "east", AnchorPEM: []byte("the anchor\n")}
	for i, m := range []struct {
		name   mesh.ClusterName
		region string
	}{{"east", "eu"}, {"west", "us"}, {"north", "eu"}} {
		trust.Members = append(trust.Members, mesh.Member{Name: m.name, Region: m.region, Namespaces: []string{"*"}, Authority: i == 0,
			Gateways: []mesh.Gateway{{Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}), 15443)}}})
	}
	updates := []mesh.Update{
		mesh.SetTrust{Trust: trust}, offers("west", "reviews"), offers("north", "reviews", "ledger"),
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web-1"}, ServiceAccount: "web",
			Address: netip.MustParseAddr("10.0.0.1"), Labels: map[string]string{"app": "web"}, Zone: "eu-a", Ready: true}},
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	vips, err := allocate.Addresses(nil, []mesh.Host{name("reviews").ClusterSetHost(), name("ledger").ClusterSetHost()})
	if err != nil {
		t.Fatal(err)
	}
	return world.Folded{}.Apply(append(updates, mesh.SetVIPs{VIPs: vips})...)
}

func meshOf(state world.Folded) explain.Mesh {
	s := state.Snapshot()
	return explain.Mesh{Snapshot: s, Plan: build.From(s, translate.Options{})}
}

// called are requests of web for a service in a cluster.
func called(service string, c mesh.ClusterName, requests uint64) telemetry.Row {
	return telemetry.Row{From: "east", Counts: traffic.Counts{Requests: requests}, Series: traffic.Series{
		Reporter: traffic.Source, Service: name(service).ClusterSetHost(), Protocol: mesh.HTTP, Code: 200,
		Source: traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web"}, Destination: traffic.Party{Cluster: c, Namespace: "shop", Workload: service},
	}}
}

// counted are such rows in the last minute.
func counted(rows ...telemetry.Row) telemetry.Window {
	store, begin := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(10_000, 0)
	for _, r := range rows {
		store.Add(begin, r.From, r.Series, r.Counts)
	}
	return store.Window(begin.Add(time.Minute), time.Minute)
}

func TestForecast(t *testing.T) {
	state := east(t)
	window := counted(
		called("reviews", "north", 540), called("reviews", "west", 60), // some were sent again elsewhere
		called("ledger", "north", 60), called("outside", "", 60),
		telemetry.Row{From: "west", Series: called("reviews", "north", 0).Series, Counts: traffic.Counts{Requests: 1e6}}, // its own affair
	)
	for _, test := range []struct {
		change   string
		clusters string // rates per second, now and then
		unserved string
	}{
		{"cluster:west=gone", "east 0→0, north 10→11, west 1→0", ""},
		{"cluster:north=gone", "east 0→0, north 10→0, west 1→10", "ledger.shop.svc.clusterset.local"},
		{"link:west-north=cut", "east 0→0, north 10→10, west 1→1", ""},
		{"link:east-north=cut", "east 0→0, north 10→0, west 1→10", "ledger.shop.svc.clusterset.local"},
		{"gateway:north=gone", "east 0→0, north 10→0, west 1→10", "ledger.shop.svc.clusterset.local"},
		{"zone:north/north-a=gone", "east 0→0, north 10→0, west 1→10", "ledger.shop.svc.clusterset.local"},
		{"evict:north", "east 0→0, north 10→0, west 1→10", "ledger.shop.svc.clusterset.local"},
		{"evict:west", "east 0→0, north 10→11, west 1→0", ""},
	} {
		change, err := explain.ParseChange(test.change)
		if err != nil {
			t.Fatal(err)
		}
		next, err := explain.Apply(state, []explain.Change{change}, map[mesh.ObjectName]config.Object{}, "shop")
		if err != nil {
			t.Fatal(err)
		}
		f := forecast.Of(meshOf(state), meshOf(next), window)
		var clusters []string
		for _, c := range f.Clusters {
			clusters = append(clusters, fmt.Sprintf("%s %.0f→%.0f", c.Name, c.Before, c.After))
		}
		var unserved []string
		for _, h := range f.Unserved {
			unserved = append(unserved, string(h))
		}
		if got := strings.Join(clusters, ", "); got != test.clusters || strings.Join(unserved, ", ") != test.unserved {
			t.Errorf("%s: %s, unserved %v\nwant %s, %q", test.change, got, unserved, test.clusters, test.unserved)
		}
		sums := map[bool]float64{}
		for _, e := range f.Edges {
			sums[false] += e.Before
			sums[true] += e.After
		}
		if all := slices.Collect(maps.Values(sums)); math.Abs(all[0]-all[1]) > 1e-6 || math.Abs(all[0]-12) > 1e-6 {
			t.Errorf("%s: calls appear or vanish: %v", test.change, sums)
		}
	}
}

// TestRefused: whom a policy would refuse is said, and is not taken for a host that nobody answers.
func TestRefused(t *testing.T) {
	service := name("ratings")
	vips, err := allocate.Addresses(nil, []mesh.Host{service.LocalHost()})
	if err != nil {
		t.Fatal(err)
	}
	state := east(t).Apply(mesh.SetVIPs{VIPs: vips},
		mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "ratings"}, Value: &mesh.Service{Name: service, Selector: map[string]string{"app": "ratings"},
			Ports: []mesh.Port{{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}}}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "ratings-1"}, ServiceAccount: "ratings",
			Address: netip.MustParseAddr("10.0.0.2"), Labels: map[string]string{"app": "ratings"}, Zone: "eu-a", Ready: true}})
	calls := called("ratings", "east", 600)
	calls.Service = service.LocalHost()
	policy := []byte("apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: closed, namespace: shop}\n" +
		"spec: {action: DENY, selector: {matchLabels: {app: ratings}}, rules: [{from: [{source: {principals: ['*/ns/shop/sa/web']}}]}]}\n")
	next, err := explain.Apply(state, []explain.Change{{Kind: explain.File, A: "closed.yaml", Content: policy}}, map[mesh.ObjectName]config.Object{}, "shop")
	if err != nil {
		t.Fatal(err)
	}
	f := forecast.Of(meshOf(state), meshOf(next), counted(calls))
	if len(f.Refused) != 1 || f.Refused[0].Workload != "web" || f.Refused[0].Host != service.LocalHost() || f.Refused[0].Reason == "" || len(f.Unserved) != 0 {
		t.Errorf("refused %+v, unserved %v; want web, and nobody unserved", f.Refused, f.Unserved)
	}
}

// TestFactor: what a cluster would carry counts what it answers others.
func TestFactor(t *testing.T) {
	for _, test := range []struct {
		why                    string
		before, after, answers float64
		want                   float64 // -1: unknown
	}{
		{"all its calls are from here", 10, 25, 10, 2.5},
		{"most are from elsewhere", 10, 25, 100, 1.15},
		{"it is not called from here yet", 0, 10, 10, 2},
		{"it has told nothing", 10, 25, 0, -1},
		{"it would be called no more", 10, 0, 100, -1},
		{"it has not told all yet", 10, 1, 5, 0},
	} {
		got := -1.0
		if f := (forecast.Cluster{Before: test.before, After: test.after}).Factor(test.answers); f != nil {
			got = *f
		}
		if math.Abs(got-test.want) > 1e-9 {
			t.Errorf("%s: %v, want %v", test.why, got, test.want)
		}
	}
}
