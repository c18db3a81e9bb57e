package stat

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// party reads "cluster/namespace/workload", as much of it as there is.
func party(text string) traffic.Party {
	parts := append(strings.Split(text, "/"), "", "")
	p := traffic.Party{Cluster: mesh.ClusterName(parts[0]), Namespace: parts[1], Workload: parts[2]}
	if p.Cluster != "" {
		p.Principal = parts[0] + ".mesh.example.com/ns/" + parts[1] + "/sa/" + parts[2]
	}
	return p
}

// told is what one end says of some calls.
type told struct {
	from            mesh.ClusterName
	by              traffic.Reporter
	source, to      string
	service         mesh.Host
	code            uint16 // 0: TCP
	calls, attempts uint64
}

func (r told) tell(s *telemetry.Store, at time.Time) {
	series := traffic.Series{Reporter: r.by, Source: party(r.source), Destination: party(r.to), Service: r.service, Protocol: mesh.HTTP, Code: r.code}
	if r.code == 0 {
		series.Protocol = mesh.TCP
		s.Add(at, r.from, series, traffic.Counts{Opened: r.calls, Closed: r.calls})
		return
	}
	c := traffic.Counts{Requests: r.calls}
	c.Buckets[2] = r.calls
	s.Add(at, r.from, series, c)
	if r.attempts > 0 {
		series.Code = 0
		s.Add(at, r.from, series, traffic.Counts{Attempts: r.attempts})
	}
}

const (
	caller  = traffic.Source
	server  = traffic.Destination
	reviews = "reviews.shop.svc.clusterset.local"
	ratings = "ratings.shop.svc.cluster.local"
	ledger  = "ledger.shop.svc.clusterset.local"
)

// number is as "requests/errors/attempts", or "?".
func number(c *health.Calls) string {
	if c == nil {
		return "?"
	}
	return fmt.Sprintf("%d/%d/%d", c.Number, c.Errors, c.Attempts)
}

func (e Edge) String() string {
	lost := "?"
	if e.Lost != nil {
		lost = fmt.Sprint(*e.Lost)
	}
	name := func(p traffic.Party) string {
		return strings.TrimRight(fmt.Sprintf("%s/%s/%s", p.Cluster, p.Namespace, p.Workload), "/")
	}
	return fmt.Sprintf("%s > %s %s: %s, received %s, lost %s", name(e.Source), e.Service.Name, name(e.Destination), number(e.Callers), number(e.Servers), lost)
}

func (r Row) String() string {
	return fmt.Sprintf("%s %s: %s %s", r.Name, r.Cluster, number(r.Calls), r.State)
}

func texts[T fmt.Stringer](all []T) []string {
	var out []string
	for _, one := range all {
		out = append(out, one.String())
	}
	return out
}

// TestBothEnds: this is east.
func TestBothEnds(t *testing.T) {
	for _, test := range []struct {
		why      string
		rows     []told
		level    Level
		edges    []string
		services []string
	}{
		{
			why: "both ends are ours",
			rows: []told{
				{"east", caller, "east/shop/web", "east/shop/ratings", ratings, 200, 10, 10},
				{"east", server, "east/shop/web", "east/shop/ratings", ratings, 200, 10, 0},
			},
			edges:    []string{"east/shop/web > ratings east/shop/ratings: 10/0/10, received 10/0/10, lost 0"},
			services: []string{"ratings east: 10/0/10 fresh"},
		},
		{
			why: "a request that failed over is one request, and two attempts",
			rows: []told{
				{"east", caller, "east/shop/web", "east/shop/ratings-v1", ratings, 200, 9, 10},
				{"east", caller, "east/shop/web", "east/shop/ratings-v2", ratings, 200, 11, 11},
				{"east", server, "east/shop/web", "east/shop/ratings-v1", ratings, 200, 9, 0},
				{"east", server, "east/shop/web", "east/shop/ratings-v1", ratings, 503, 1, 0},
				{"east", server, "east/shop/web", "east/shop/ratings-v2", ratings, 200, 11, 0},
			},
			edges: []string{
				"east/shop/web > ratings east/shop/ratings-v1: 9/0/10, received 10/1/10, lost 0",
				"east/shop/web > ratings east/shop/ratings-v2: 11/0/11, received 11/0/11, lost 0",
			},
			services: []string{"ratings east: 20/0/21 fresh"},
		},
		{
			why: "a server that died has received less than was sent to it; who found none has no destination",
			rows: []told{
				{"east", caller, "east/shop/web", "east/shop/ratings", ratings, 503, 5, 7},
				{"east", caller, "east/shop/web", "", ratings, 503, 3, 0},
				{"east", server, "east/shop/web", "east/shop/ratings", ratings, 503, 4, 0},
			},
			edges: []string{
				"east/shop/web > ratings : 3/3/0, received ?, lost ?",
				"east/shop/web > ratings east/shop/ratings: 5/5/7, received 4/4/4, lost 3",
			},
			services: []string{"ratings : 3/3/0 fresh", "ratings east: 5/5/7 fresh"},
		},
		{
			why:      "what another cluster does not tell is unknown",
			rows:     []told{{"east", caller, "east/shop/web", "west/shop", reviews, 200, 10, 10}},
			edges:    []string{"east/shop/web > reviews west/shop: 10/0/10, received ?, lost ?"},
			services: []string{"reviews west: 10/0/10 fresh"},
		},
		{
			why: "another cluster tells of clusters, not of workloads; its own callers are in its sums",
			rows: []told{
				{"east", caller, "east/shop/web", "west/shop/reviews-v1", reviews, 200, 10, 12},
				{"west", server, "east", "west/shop", reviews, 200, 10, 0},
				{"west", server, "north", "west/shop", reviews, 200, 100, 0},
				{"west", server, "north", "west/shop", reviews, 500, 1, 0},
			},
			edges: []string{
				"east/shop/web > reviews west/shop/reviews-v1: 10/0/12, received 10/0/10, lost 2",
				"north > reviews west/shop: ?, received 101/1/101, lost ?",
			},
			services: []string{"reviews west: 111/1/113 fresh"},
		},
		{
			why: "of two callers the other cluster knows the sum only",
			rows: []told{
				{"east", caller, "east/shop/a", "west/shop", reviews, 200, 10, 10},
				{"east", caller, "east/shop/b", "west/shop", reviews, 200, 10, 10},
				{"west", server, "east", "west/shop", reviews, 200, 15, 0},
			},
			edges: []string{
				"east/shop/a > reviews west/shop: 10/0/10, received ?, lost ?",
				"east/shop/b > reviews west/shop: 10/0/10, received ?, lost ?",
			},
			services: []string{"reviews west: 20/0/20 fresh"},
		},
		{
			why: "which is enough between clusters",
			rows: []told{
				{"east", caller, "east/shop/a", "west/shop", reviews, 200, 10, 10},
				{"east", caller, "east/shop/b", "west/shop", reviews, 200, 10, 10},
				{"west", server, "east", "west/shop", reviews, 200, 15, 0},
			},
			level:    ByCluster,
			edges:    []string{"east > reviews west: 20/0/20, received 15/0/15, lost 5"},
			services: []string{"reviews west: 20/0/20 fresh"},
		},
		{
			why: "a server of TCP does not know its caller's workload, nor always its own service",
			rows: []told{
				{"east", caller, "east/shop/web", "east/shop/ledger", ledger, 0, 10, 0},
				{"east", server, "east/shop", "east/shop/ledger", "", 0, 10, 0},
			},
			edges:    []string{"east/shop/web > ledger east/shop/ledger: 10/0/10, received 10/0/10, lost 0"},
			services: []string{"ledger east: 10/0/10 fresh"},
		},
		{
			why: "another cluster tells what its clients have sent here, and the servers here know who it was",
			rows: []told{
				{"west", caller, "west", "east/shop", reviews, 200, 10, 12},
				{"east", server, "west/shop/web", "east/shop/reviews-v1", reviews, 200, 10, 0},
			},
			edges:    []string{"west/shop/web > reviews east/shop/reviews-v1: 10/0/12, received 10/0/10, lost 2"},
			services: []string{"reviews east: 10/0/10 fresh"},
		},
		{
			why: "of several workloads it knows the sum only",
			rows: []told{
				{"west", caller, "west", "east/shop", reviews, 200, 20, 20},
				{"east", server, "west/shop/web", "east/shop/reviews-v1", reviews, 200, 10, 0},
				{"east", server, "west/shop/web", "east/shop/reviews-v2", reviews, 200, 8, 0},
			},
			edges: []string{
				"west/shop/web > reviews east/shop/reviews-v1: ?, received 10/0/10, lost ?",
				"west/shop/web > reviews east/shop/reviews-v2: ?, received 8/0/8, lost ?",
			},
			services: []string{"reviews east: 18/0/18 fresh"},
		},
		{
			why: "which says what was lost between clusters",
			rows: []told{
				{"west", caller, "west", "east/shop", reviews, 200, 20, 20},
				{"east", server, "west/shop/web", "east/shop/reviews-v1", reviews, 200, 10, 0},
				{"east", server, "west/shop/web", "east/shop/reviews-v2", reviews, 200, 8, 0},
			},
			level:    ByCluster,
			edges:    []string{"west > reviews east: 20/0/20, received 18/0/18, lost 2"},
			services: []string{"reviews east: 18/0/18 fresh"},
		},
		{
			why: "what it has told less of than has arrived is on its way",
			rows: []told{
				{"west", caller, "west", "east/shop", reviews, 200, 5, 5},
				{"east", server, "west/shop/web", "east/shop/reviews-v1", reviews, 200, 10, 0},
			},
			edges:    []string{"west/shop/web > reviews east/shop/reviews-v1: 5/0/5, received 10/0/10, lost 0"},
			services: []string{"reviews east: 10/0/10 fresh"},
		},
		{
			why: "nothing has arrived",
			rows: []told{
				{"west", caller, "west", "east/shop", reviews, 503, 5, 5},
				{"east", server, "east/shop/web", "east/shop/ratings", ratings, 200, 1, 0},
			},
			edges: []string{
				"east/shop/web > ratings east/shop/ratings: ?, received 1/0/1, lost ?",
				"west > reviews east/shop: 5/5/5, received 0/0/0, lost 5",
			},
			services: []string{"ratings east: 1/0/1 fresh", "reviews east: 5/5/5 fresh"},
		},
		{
			why: "a caller without an identity is nobody's",
			rows: []told{
				{"east", server, "", "east/shop/ratings", ratings, 200, 10, 0},
			},
			edges:    []string{" > ratings east/shop/ratings: ?, received 10/0/10, lost ?"},
			services: []string{"ratings east: 10/0/10 fresh"},
		},
		{
			why:      "hosts outside of the mesh",
			rows:     []told{{"east", caller, "east/shop/web", "", "api.example.com", 200, 10, 10}},
			edges:    []string{"east/shop/web > api.example.com : 10/0/10, received ?, lost ?"},
			services: []string{"api.example.com : 10/0/10 fresh"},
		},
	} {
		t.Run(test.why, func(t *testing.T) {
			store := telemetry.New(func() mesh.ClusterName { return "east" })
			for _, r := range test.rows {
				r.tell(store, begin)
			}
			now := begin.Add(4 * time.Second)
			seen := Look(store, now, time.Minute, nil)
			// All is recent yet; what is lost shows when it is not.
			for _, e := range edges(seen, test.level) {
				if e.Lost != nil && *e.Lost != 0 {
					t.Errorf("after %s already: %v", now.Sub(begin), e)
				}
			}
			for c := range seen.Window.Heard {
				store.Heard(begin.Add(20*time.Second), c)
			}
			seen = Look(store, begin.Add(20*time.Second), time.Minute, nil)
			for _, c := range []Choice{{In: "west"}, {In: "east"}, {Namespace: "shop"}, {Name: "reviews"}, {Name: "web"}, {Name: "web", Hops: 2}, {Name: "ratings", Hops: 3}} {
				all, _ := c.Of(Edges(seen, test.level))
				narrow := seen
				narrow.Window = c.Narrow(seen.Window, test.level)
				some, _ := c.Of(Edges(narrow, test.level))
				if want, got := texts(slices.Collect(all)), texts(slices.Collect(some)); !slices.Equal(got, want) {
					t.Errorf("%+v of few rows: %v, want %v", c, got, want)
				}
			}
			if got := texts(edges(seen, test.level)); !slices.Equal(got, test.edges) {
				t.Errorf("edges\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(test.edges, "\n"))
			}
			for _, e := range edges(seen, test.level) {
				if e.MTLS != nil && *e.MTLS != (e.Source.Cluster != "" && e.Destination.Cluster != "") {
					t.Errorf("%v: mTLS %t", e, *e.MTLS)
				}
			}
			if got := texts(Of(seen, Services, nil)); !slices.Equal(got, test.services) {
				t.Errorf("services\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(test.services, "\n"))
			}
		})
	}
}

func edges(s Seen, level Level) []Edge {
	all, _ := Choice{}.Of(Edges(s, level))
	return slices.Collect(all)
}

// TestSteady: each end reports when it likes, another cluster later still. Nothing is lost, and nothing must seem so.
func TestSteady(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	callers := told{"east", caller, "east/shop/web", "west/shop", reviews, 200, 20, 20}
	servers := told{"west", server, "east", "west/shop", reviews, 200, 20, 0}
	for i := range 120 { // calls go on for 2 minutes; then it is quiet
		at := begin.Add(time.Duration(i) * time.Second)
		callers.tell(store, at)
		servers.tell(store, at.Add(4*time.Second))
		for _, d := range []time.Duration{10 * time.Second, time.Minute} {
			if e := edges(Look(store, at.Add(4*time.Second), d, nil), ByWorkload); len(e) != 1 || *e[0].Lost != 0 {
				t.Fatalf("after %d s, of the last %s: %v", i, d, e)
			}
		}
	}
}

func TestKnown(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	told{"east", caller, "east/shop/web", "east/shop/ratings-v1", ratings, 200, 10, 10}.tell(store, begin)
	store.Heard(begin.Add(-time.Minute), "north")
	seen := Look(store, begin, time.Minute, nil)
	known := []Subject{{"shop", "ratings", "east"}, {"shop", "payroll", "east"}, {"shop", "reviews", "west"}, {"shop", "reviews", "north"}}
	want := []string{"payroll east: 0/0/0 fresh", "ratings east: 10/0/10 fresh", "reviews north: 0/0/0 stale", "reviews west: ? unknown"}
	if got := texts(Of(seen, Services, known)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := texts(Of(seen, Workloads, nil)); !slices.Equal(got, []string{"ratings-v1 east: 10/0/10 fresh"}) {
		t.Errorf("workloads: %q", got)
	}
	if got := texts(Of(seen, Clusters, []Subject{{"", "west", "west"}})); !slices.Equal(got, []string{"east east: 10/0/10 fresh", "west west: ? unknown"}) {
		t.Errorf("clusters: %q", got)
	}
}

// TestTook: servers tell how long all requests took; callers have waited for the way, too, and know of their own alone.
func TestTook(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	add := func(from mesh.ClusterName, by traffic.Reporter, source string, requests uint64, bucket int) {
		c := traffic.Counts{Requests: requests}
		c.Buckets[bucket] = 10
		store.Add(begin, from, traffic.Series{Reporter: by, Source: party(source), Destination: party("west/shop"), Service: reviews, Protocol: mesh.HTTP, Code: 200}, c)
	}
	longest := func() int {
		rows := Of(Look(store, begin, time.Minute, nil), Services, nil)
		if len(rows) != 1 || rows[0].Calls.Number != 10 {
			t.Fatalf("rows %v, want one with 10 requests", rows)
		}
		return slices.IndexFunc(new(rows[0].Calls.Latency())[:], func(n uint64) bool { return n > 0 })
	}
	add("east", caller, "east/shop/web", 10, 5)
	if got := longest(); got != 5 {
		t.Errorf("callers waited as in bucket %d, want 5", got)
	}
	add("west", server, "east", 10, 2)
	if got := longest(); got != 2 {
		t.Errorf("servers took as in bucket %d, want 2", got)
	}
}

// TestSlack: a cluster that tells every ten seconds is not stale after 20, and what it has not told of yet is not lost.
func TestSlack(t *testing.T) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	told{"east", caller, "east/shop/web", "west/shop/reviews", "reviews.shop.svc.clusterset.local", 200, 10, 10}.tell(store, begin.Add(40*time.Second))
	store.Heard(begin.Add(40*time.Second), "west")
	now := begin.Add(time.Minute)
	store.Heard(now, "east")
	for apart, want := range map[time.Duration]State{0: Stale, 10 * time.Second: Fresh} {
		seen := Look(store, now, time.Minute, map[mesh.ClusterName]time.Duration{"west": apart})
		rows, found := Of(seen, Clusters, nil), edges(seen, ByCluster)
		if len(rows) != 1 || rows[0].State != want || len(found) != 1 || (*found[0].Lost == 0) != (want == Fresh) {
			t.Errorf("reports %v apart: %+v, %+v, want %s", apart, rows, found, want)
		}
	}
}

// TestRoutes: each rule has what callers saw of the requests that it took, by the cluster that answered.
func TestRoutes(t *testing.T) {
	s := telemetry.New(func() mesh.ClusterName { return "east" })
	took := func(route, to string, code uint16, n uint64) {
		c := traffic.Counts{Requests: n}
		c.Buckets[2] = n
		series := traffic.Series{Source: party("east/shop/web"), Destination: party(to), Service: reviews, Protocol: mesh.HTTP, Code: code, Route: route}
		s.Add(begin, "east", series, c)
	}
	took("canary", "west/shop/reviews-v2", 200, 10)
	took("canary", "west/shop/reviews-v2", 500, 2)
	took("canary", "north/shop/reviews-v2", 200, 3)
	took("gone", "north/shop/reviews-v1", 200, 1)
	took("", "north/shop/reviews-v1", 200, 7)
	object := mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: "reviews"}
	by := func(r Ruled) Rule {
		if r != (Ruled{reviews, "shop", r.Route}) || r.Route == "gone" {
			return Rule{Name: r.Route}
		}
		return Rule{object, r.Route}
	}
	var got []string
	for _, r := range Routes(Look(s, begin, time.Minute, nil), "east", by, []Rule{{object, "canary"}, {object, "idle"}}) {
		got = append(got, fmt.Sprintf("%s %s %s", r.Object, r.Rule.Name, r.Row))
	}
	want := []string{
		"/ gone  north: 1/0/0 fresh", "VirtualService shop/reviews canary reviews north: 3/0/0 fresh", "VirtualService shop/reviews canary reviews west: 12/2/0 fresh",
		"VirtualService shop/reviews idle reviews : 0/0/0 fresh",
	}
	for i := range got {
		got[i] = strings.TrimLeft(got[i], " ")
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}

	one := func(c mesh.ClusterName, workloads ...string) Part {
		p := Part{Cluster: c}
		for _, w := range workloads {
			p.Workloads = append(p.Workloads, party(string(c)+"/shop/"+w))
		}
		return p
	}
	for _, test := range []struct {
		why   string
		parts []Part
		want  string
	}{
		{"clusters are known", []Part{one("west"), one("north")}, "0.80 0.20 "},
		{"workloads of one are, where it is known who answers", []Part{one("west", "reviews-v2"), one("west", "reviews-v1"), one("north")}, "0.80 0.00 0.20 "},
		{"else they are not told apart", []Part{one("west"), one("west", "reviews-v1"), one("north")}, "? ? 0.20 "},
	} {
		text := ""
		for _, share := range Measured(s.Window(begin, time.Minute), party("east/shop/web"), reviews, []string{"canary"}, test.parts) {
			if share == nil {
				text += "? "
			} else {
				text += fmt.Sprintf("%.2f ", *share)
			}
		}
		if text != test.want {
			t.Errorf("%s: %s, want %s", test.why, text, test.want)
		}
	}
	if share := Measured(s.Window(begin, time.Minute), party("east/shop/idle"), reviews, []string{"canary"}, []Part{one("west")}); share[0] != nil {
		t.Errorf("a workload that called nobody has a share of %v", *share[0])
	}
}

// TestGateways: connections through a gateway are told by service, and are no calls of anybody.
func TestGateways(t *testing.T) {
	s := telemetry.New(func() mesh.ClusterName { return "east" })
	pass := func(service mesh.Host, flags string, c traffic.Counts) {
		s.Add(begin, "east", traffic.Series{Reporter: traffic.Passing, Source: party("east/isthmus-system/gateway"), Destination: traffic.Party{Cluster: "east"}, Service: service, Protocol: mesh.TCP, Flags: flags}, c)
	}
	s.Heard(begin.Add(-time.Hour), "east")
	pass(reviews, "", traffic.Counts{Opened: 5, Closed: 3, Sent: 300, Received: 30})
	pass(reviews, "DT", traffic.Counts{Closed: 1, Sent: 100, Received: 10})
	pass(reviews, "UF,URX", traffic.Counts{Closed: 2})
	pass("", "NC", traffic.Counts{Closed: 9})
	seen := Look(s, begin, time.Minute, nil)
	got := fmt.Sprint(Gateways(seen, "east", []Service{{"shop", "idle"}}))
	if want := "[{{ } 0 0 9 0 0 0.15 0s fresh} {{shop idle} 0 0 0 0 0 0 0s fresh} {{shop reviews} 5 4 2 400 40 0.1 0s fresh}]"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	if found := edges(seen, ByWorkload); len(found) > 0 {
		t.Errorf("a gateway calls nobody: %v", found)
	}
	open := map[Service]uint64{}
	for range 2 { // gateways
		if err := Open(strings.NewReader(`{"cluster_statuses": [{"name": "federation", "host_statuses": [{"stats": [{"value": "7", "name": "cx_active"}]}]},
			{"name": "s0.outbound_.8080_._.reviews.shop.svc.clusterset.local", "host_statuses": [{"stats": [{"value": "2", "name": "cx_active"}, {"value": "9", "name": "cx_total"}]}, {}]},
			{"name": "s1.outbound_.8080_._.reviews.shop.svc.clusterset.local", "host_statuses": [{"stats": [{"value": "1", "name": "cx_active"}, {"name": "cx_active"}]}]}]}`), open); err != nil {
			t.Fatal(err)
		}
	}
	if want := (map[Service]uint64{{"shop", "reviews"}: 6}); !maps.Equal(open, want) {
		t.Errorf("open now: %v, want %v", open, want)
	}
	if err := Open(strings.NewReader(`{"cluster_statuses": [`), open); err == nil {
		t.Error("half a page is taken")
	}
}
