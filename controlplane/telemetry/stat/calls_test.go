package stat

import (
	"fmt"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

func verdict(c health.Calls) string {
	return fmt.Sprintf("%d calls, %d errors, %d denied, %d dry: %s", c.Number, c.Errors, c.Refused(), c.WouldDeny, c.State())
}

// verdicts lists the edges between workloads. It checks that they survive the admin API, and that every level has the same sum.
func verdicts(t *testing.T, s Seen) (each []string, whole string) {
	t.Helper()
	for _, level := range []Level{ByWorkload, ByCluster, ByService, ByPair} {
		var all health.Calls
		for _, e := range edges(s, level) {
			c := e.Calls()
			all.Add(&c)
			sent := adminjson.CallsOfEdge(&adminpb.Edge{
				Callers: adminjson.CallsMessage(e.Callers), Servers: adminjson.CallsMessage(e.Servers),
				ByServers: e.ByServers, Denials: e.Denials.Message(),
			})
			sent.Responses, sent.Rejected = c.Responses, c.Rejected // edges do not carry them
			if sent != c {
				t.Errorf("%v: the API has %+v, want %+v", e, sent, c)
			}
			if level == ByWorkload {
				each = append(each, fmt.Sprintf("%s/%s>%s %s", e.Source.Cluster, e.Source.Workload, e.Destination.Workload, verdict(c)))
			}
		}
		if level == ByWorkload {
			whole = verdict(all)
		} else if verdict(all) != whole {
			t.Errorf("level %d has %s, but workloads have %s", level, verdict(all), whole)
		}
	}
	for _, kind := range []Kind{Services, Clusters} {
		var all health.Calls
		for _, row := range Of(s, kind, nil) {
			all.Add(row.Calls)
		}
		if verdict(all) != whole {
			t.Errorf("the rows by %s have %s, but edges have %s", kind, verdict(all), whole)
		}
	}
	return each, whole
}

func denyAt(store *telemetry.Store, in mesh.ClusterName, client string, counts traffic.Counts) {
	store.Add(begin, in, traffic.Series{
		Reporter: server, Source: party(client), Destination: traffic.Party{Cluster: in, Namespace: "shop"}, Service: reviews,
		Protocol: mesh.HTTP, Denial: denial.Cause{Reason: denial.Authorization, Policy: "shop/closed"},
	}, counts)
}

func later(store *telemetry.Store) Seen {
	return Look(store, begin.Add(4*time.Second), time.Minute, nil)
}

func TestAnotherClustersDenialsAreSharedAmongItsWorkloads(t *testing.T) {
	store := eastStore()
	for _, r := range []told{
		{"east", caller, "east/shop/web", "north/shop/v1", reviews, 403, 300, 300},
		{"east", caller, "east/shop/web", "north/shop/v2", reviews, 403, 100, 100},
		{"east", caller, "east/shop/web", "north/shop/v3", reviews, 200, 50, 50},
		{"east", caller, "east/shop/other", "north/shop/v1", reviews, 200, 50, 50},
		{"north", server, "east", "north/shop", reviews, 200, 500, 0},
	} {
		r.tell(store, begin)
	}
	denyAt(store, "north", "east/shop/web", traffic.Counts{Denied: 400})
	denyAt(store, "north", "east/shop/other", traffic.Counts{WouldDeny: 50})
	each, _ := verdicts(t, later(store))
	wantLines(t, "edges", each,
		"east/other>v1 50 calls, 0 errors, 0 denied, 50 dry: well", "east/web>v1 300 calls, 0 errors, 300 denied, 0 dry: denying",
		"east/web>v2 100 calls, 0 errors, 100 denied, 0 dry: denying", "east/web>v3 50 calls, 0 errors, 0 denied, 0 dry: well")
	row := Of(later(store), Services, nil)[0]
	if got := *row.Calls.SuccessRate(); got != 0.2 {
		t.Errorf("the success rate is %v, want 0.2", got)
	}
	if m := row.Denials.Message(); len(m.Causes) != 1 || len(m.DryRun) != 1 || m.DryRun[0].GetSource().GetWorkload() != "other" {
		t.Errorf("got %v, want the dry run apart from the denial", m)
	}
}

func TestUnnamedDenialNamesOnlyTheSoleClient(t *testing.T) {
	store := eastStore()
	told{"west", server, "west/shop/a", "west/shop", reviews, 200, 10, 0}.tell(store, begin)
	denyAt(store, "west", "west", traffic.Counts{Denied: 10})
	if e := edges(later(store), ByWorkload); len(e) != 1 || e[0].Denials.Message().GetCauses()[0].GetSource().GetWorkload() != "a" {
		t.Errorf("got %v, want one edge whose denial names the client", e)
	}
	told{"west", server, "west/shop/b", "west/shop", reviews, 200, 10, 0}.tell(store, begin)
	each, _ := verdicts(t, later(store))
	wantLines(t, "edges", each, "west/> 0 calls, 0 errors, 10 denied, 0 dry: denying",
		"west/a> 10 calls, 0 errors, 0 denied, 0 dry: well", "west/b> 10 calls, 0 errors, 0 denied, 0 dry: well")
}

func TestSessionExcusesOnlyItsServicesConnections(t *testing.T) {
	redial := toDatabase(caller, "east", "web")
	redial.Destination, redial.Flags = traffic.Party{}, "UH"
	other, request := redial, redial
	other.Service, request.Protocol, request.Code = ledger, mesh.HTTP, 503
	for why, tt := range map[string]struct {
		session traffic.Counts
		failing map[traffic.Series]traffic.Counts
		want    health.State
	}{
		"a member is absent":    {traffic.Counts{Open: 1, Sent: 9}, nil, health.Degraded},
		"the session hangs":     {traffic.Counts{Open: 1}, nil, health.Failing},
		"requests fail too":     {traffic.Counts{Open: 1, Sent: 9}, map[traffic.Series]traffic.Counts{request: {Requests: 5}}, health.Failing},
		"another service fails": {traffic.Counts{Open: 1, Sent: 9}, map[traffic.Series]traffic.Counts{other: {Closed: 5}}, health.Failing},
	} {
		store := eastStore()
		store.Add(begin, "east", toDatabase(caller, "east", "talker"), tt.session)
		store.Add(begin, "east", redial, traffic.Counts{Closed: 600})
		for series, counts := range tt.failing {
			store.Add(begin, "east", series, counts)
		}
		seen := Look(store, begin.Add(time.Second), time.Minute, nil)
		verdicts(t, seen)
		var all health.Calls
		chosen, _ := Choice{Name: "web"}.Of(Choice{Name: "web"}.Edges(seen, ByWorkload)) // without the session's edge
		for e := range chosen {
			all.Add(new(e.Calls()))
		}
		if all.State() != tt.want {
			t.Errorf("%s: %s, want %s", why, verdict(all), tt.want)
		}
	}
}

func TestCutLinkFailsItsEdgeButNotTheService(t *testing.T) {
	store, cut := eastStore(), toDatabase(caller, "east", "web")
	cut.Destination.Cluster = "west"
	store.Add(begin, "east", toDatabase(caller, "east", "web"), traffic.Counts{Open: 1, Sent: 9})
	store.Add(begin, "east", cut, traffic.Counts{Open: 3})
	cut.Flags = "UF,URX"
	store.Add(begin, "east", cut, traffic.Counts{Closed: 12})
	seen := Look(store, begin.Add(time.Second), time.Minute, nil)
	var all, toWest health.Calls
	edges, _ := Choice{Name: "web"}.Of(Choice{Name: "web"}.Edges(seen, ByWorkload))
	for e := range edges {
		calls := e.Calls()
		if calls.Errors > 0 {
			toWest.Add(&calls)
		}
		all.Add(&calls)
	}
	if toWest.State() != health.Failing || all.State() != health.Degraded {
		t.Errorf("the edge to west: %s; the service: %s; want failing and degraded", verdict(toWest), verdict(all))
	}
}

func TestConnectionsThatTheApplicationRefusesAreErrors(t *testing.T) {
	store, refused := eastStore(), toDatabase(server, "east", "web")
	refused.Flags = "UF,URX"
	store.Add(begin, "east", toDatabase(caller, "east", "web"), traffic.Counts{Opened: 10, Closed: 10})
	store.Add(begin, "east", refused, traffic.Counts{Closed: 10})
	each, _ := verdicts(t, later(store))
	wantLines(t, "edges", each, "east/web>db 10 calls, 10 errors, 0 denied, 0 dry: failing")
}

func TestFailuresThatOnlyRemoteClientsSawCountOnce(t *testing.T) {
	reported := func(to mesh.ClusterName, flags string, n uint64) observe.Row {
		s := traffic.Series{Source: traffic.Party{Cluster: "north", App: "web"}, Service: reviews, Protocol: mesh.HTTP, Code: 503, Flags: flags}
		s.Destination.Cluster = to
		return observe.Row{Series: s, Counts: traffic.Counts{Requests: n}}
	}
	here := []told{
		{"east", server, "north/shop/a", "east/shop/v1", reviews, 200, 10, 0},
		{"east", server, "north/shop/b", "east/shop/v1", reviews, 200, 10, 0},
		{"north", caller, "north", "east/shop", reviews, 200, 20, 20}, {"north", caller, "north", "east/shop", reviews, 500, 5, 5},
	}
	third := []told{{"west", server, "north", "west/shop", reviews, 200, 20, 0}, {"west", server, "north", "west/shop", reviews, 500, 2, 0}}
	for why, tt := range map[string]struct {
		stored   []told
		reported observe.Row
		want     string
	}{
		"on the way here":             {here, reported("east", "UF", 6), "25 calls, 5 errors, 0 denied, 0 dry: failing"},
		"no endpoint":                 {nil, reported("", "UH", 7), "7 calls, 7 errors, 0 denied, 0 dry: failing"},
		"on the way to a third":       {third, reported("west", "UT", 5), "25 calls, 5 errors, 0 denied, 0 dry: failing"},
		"a server's errors, and more": {third, reported("west", "", 3), "22 calls, 2 errors, 0 denied, 0 dry: degraded"},
		"successes are unknown":       {nil, reported("west", "UF", 5), "0 calls, 0 errors, 0 denied, 0 dry: well"},
	} {
		t.Run(why, func(t *testing.T) {
			store := eastStore()
			store.Heard(begin, "east")
			for _, r := range tt.stored {
				r.tell(store, begin)
			}
			seen := later(store)
			seen.Reported = []observe.Row{tt.reported}
			if _, got := verdicts(t, seen); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestRemoteClientsRetriesHideErrors(t *testing.T) {
	store := eastStore()
	told{"west", caller, "west", "east/shop", reviews, 200, 10, 15}.tell(store, begin)
	told{"east", server, "west/shop/web", "east/shop/v1", reviews, 200, 10, 0}.tell(store, begin)
	told{"east", server, "west/shop/web", "east/shop/v1", reviews, 503, 5, 0}.tell(store, begin)
	each, _ := verdicts(t, later(store))
	wantLines(t, "edges", each, "west/web>v1 10 calls, 0 errors, 0 denied, 0 dry: well")
}

func TestRoutesAndClientsHaveTheirDenials(t *testing.T) {
	store := eastStore()
	for route, codes := range map[string]map[uint16]uint64{"admin": {403: 6}, "public": {200: 20, 404: 5}, "": {403: 2}} {
		for code, n := range codes {
			store.Add(begin, "east", traffic.Series{
				Source: party("east/shop/web"), Destination: party("west/shop/v1"), Service: reviews, Protocol: mesh.HTTP, Code: code, Route: route,
			}, traffic.Counts{Requests: n})
		}
	}
	denyAt(store, "west", "east/shop/web", traffic.Counts{Denied: 8})
	denyAt(store, "west", "north/shop/web", traffic.Counts{Denied: 100})
	var got []string
	for _, r := range Routes(later(store), "east", func(r Ruled) Rule { return Rule{Name: r.Route} }, nil) {
		got = append(got, r.Rule.Name+" "+verdict(*r.Calls))
	}
	wantLines(t, "routes", got, "admin 6 calls, 0 errors, 6 denied, 0 dry: denying", "public 25 calls, 0 errors, 0 denied, 0 dry: well")
	if n := DenialsByClient(later(store).Window)[Service{"shop", "web"}].Message().GetDenied(); n != 8 {
		t.Errorf("the client has %d denials, want 8", n)
	}
}
