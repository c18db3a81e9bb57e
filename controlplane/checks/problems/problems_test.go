package problems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// bed is the cluster east, whose clock advances only in pass.
type bed struct {
	Input
	store    *telemetry.Store
	reported []observe.Row
	list     List
	Lost     []*adminpb.Cluster
	history  map[time.Time][]*adminpb.Cluster // Lost, by the start of each 10 s
}

func newBed() *bed {
	b := &bed{store: telemetry.New(func() mesh.ClusterName { return "east" })}
	b.Now, b.Snapshot, b.Traffic = time.Unix(1_800_000_000, 0), &world.Snapshot{Ready: true}, b.store
	b.store.Heard(b.Now.Add(-time.Hour), "east")
	b.Snapshot.Trust = &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "north"}, {Name: "west"}}}
	b.history = map[time.Time][]*adminpb.Cluster{}
	return b
}

// flow is a number of requests every 10 s.
type flow struct {
	traffic.Series
	n uint64
}

func calls(client, service string, in mesh.ClusterName, code uint16, flags string, n uint64) flow {
	s := traffic.Series{
		Source:   traffic.Party{Cluster: "east", Namespace: "shop", Workload: client, App: client},
		Protocol: mesh.HTTP, Code: code, Flags: flags, Destination: traffic.Party{Cluster: in},
	}
	if service != "" {
		s.Service = mesh.Host(service + ".shop.svc.cluster.local")
	}
	return flow{s, n}
}

func (b *bed) pass(d time.Duration, flows ...flow) {
	for end := b.Now.Add(d); b.Now.Before(end); b.Now = b.Now.Add(10 * time.Second) {
		b.history[b.Now] = b.Lost
		b.store.Heard(b.Now.Add(8*time.Second), "east")
		for _, f := range flows {
			counts := traffic.Counts{Requests: f.n}
			if f.Denial.Reason != "" {
				counts = traffic.Counts{Denied: f.n}
			}
			b.store.Add(b.Now.Add(8*time.Second), "east", f.Series, counts)
		}
	}
}

func (b *bed) report() adminjson.ProblemReport { return b.reportAt(b.Now) }

func (b *bed) reportAt(now time.Time) adminjson.ProblemReport {
	in := b.Input
	in.Now, in.LostAt = now, func(t time.Time) []*adminpb.Cluster {
		if t.Before(b.Now) {
			return b.history[t.Truncate(10*time.Second)]
		}
		return b.Lost
	}
	in.Gateways = b.list.Gateways(b.Snapshot, b.Proxies, b.store, now)
	in.Evidence = Gather(stat.Seen{Now: now, Window: b.store.Window(now, time.Minute), Reported: b.reported}, &in)
	return adminjson.ProblemReportOf(b.list.Of(&in))
}

// want compares the list with lines of "severity id services".
func (b *bed) want(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, p := range b.report().Items {
		line := p.Severity + " " + p.ID
		for _, s := range p.Services {
			line += " " + s.Name
		}
		got = append(got, line)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the list (-want +got):\n%s", diff)
	}
}

func TestListOfCalls(t *testing.T) {
	ok := func(client string, n uint64) flow { return calls(client, "web", "east", 200, "", n) }
	denied := ok("a", 5)
	denied.Reporter, denied.Code, denied.Denial = traffic.Destination, 0, denial.Cause{Reason: denial.RateLimit}
	for reason, tt := range map[string]struct {
		flows []flow
		want  []string
	}{
		"4xx set no health":       {[]flow{calls("a", "web", "east", 404, "", 50)}, nil},
		"rare errors":             {[]flow{ok("a", 1000), calls("a", "web", "east", 500, "", 2)}, nil},
		"2 % of the calls":        {[]flow{ok("a", 98), calls("a", "web", "east", 500, "", 2)}, []string{"warning calls/shop/web web"}},
		"one quiet client":        {[]flow{ok("a", 9000), calls("b", "web", "", 503, "UH", 1)}, []string{"warning calls/shop/web web"}},
		"a name without Service":  {[]flow{calls("a", "wbe", "", 503, "NC", 5)}, []string{"critical calls/shop/wbe wbe"}},
		"a client that is denied": {[]flow{ok("a", 5), denied}, []string{"warning denials/shop/web web"}},
		"a failing dependency": {
			[]flow{calls("a", "web", "east", 500, "", 5), calls("web", "db", "east", 503, "UF", 5)}, []string{"critical calls/shop/db db web"},
		},
		"two causes, the worst first": {
			[]flow{calls("a", "web", "east", 500, "", 5), calls("a", "zoo", "east", 500, "", 50)},
			[]string{"critical calls/shop/zoo zoo", "critical calls/shop/web web"},
		},
	} {
		t.Run(reason, func(t *testing.T) {
			b := newBed()
			b.pass(time.Minute, tt.flows...)
			b.want(t, tt.want...)
			b.pass(70 * time.Second)
			b.want(t)
		})
	}
}

func TestOneErrorIsNoProblem(t *testing.T) {
	b := newBed()
	b.pass(10*time.Second, calls("a", "web", "east", 500, "", 1))
	b.want(t)
}

func TestProblemSaysForWhomSinceWhenAndWhy(t *testing.T) {
	b := newBed()
	b.pass(5*time.Minute, calls("a", "web", "east", 200, "", 5))
	began := b.Now
	b.pass(10*time.Minute, calls("a", "web", "", 503, "UH", 5))
	got := b.report().Items[0]
	if got.Since == nil || got.Since.Before(began) || got.Since.After(began.Add(15*time.Second)) {
		t.Errorf("since %v, but it began at %v", got.Since, began.UTC())
	}
	want := "30 of 30 calls to shop/web failed in the last minute|shop/a in east|no healthy endpoint (503 UH)|" +
		"isthmus stat service web -n shop --why"
	if text := strings.Join([]string{got.Summary, got.Clients[0], got.Cause, got.Next}, "|"); text != want {
		t.Errorf("got  %s\nwant %s", text, want)
	}
}

func TestFailuresThatOnlyRemoteClientsSaw(t *testing.T) {
	b := newBed()
	failure := calls("a", "web", "", 503, "UH", 0).Series
	failure.Source.Cluster = "west"
	b.reported = []observe.Row{{Series: failure, Counts: traffic.Counts{Requests: 150}}}
	b.want(t, "critical calls/shop/web web")
	b.reported[0].Service = "api.example.com" // west's successes are unknown, and may be many
	b.want(t)
}

func TestLostClusterIsOneProblemUntilItsErrorsExpire(t *testing.T) {
	b := newBed()
	var flows []flow
	names := ""
	for i := 10; i < 50; i++ {
		flows, names = append(flows, calls("a", fmt.Sprint("s", i), "west", 503, "UF", 5)), fmt.Sprint(names, " s", i)
	}
	b.Lost = []*adminpb.Cluster{{Name: "west", State: "dead"}}
	b.Checks = []health.Check{{ID: "peers", Status: "warn"}, {ID: "streams", Status: "warn", CausedBy: "peers"},
		{ID: "followers", Status: "warn", Members: []mesh.ClusterName{"west"}}}
	b.Snapshot.Trust = &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
	b.want(t, "warning cluster/west")
	b.pass(time.Minute, flows...)
	b.want(t, "critical cluster/west"+names)
	b.Lost, b.Checks = nil, nil
	b.pass(10 * time.Second)
	b.want(t, "warning cluster/west"+names)
	b.pass(time.Minute)
	b.want(t)
}

func TestWarningIsHiddenOnlyIfAllItsMembersAreLost(t *testing.T) {
	for _, tt := range []struct {
		why    string
		check  health.Check
		listed string // its severity
	}{
		{"west has its own entry", health.Check{Status: health.Warn, Members: []mesh.ClusterName{"west"}}, ""},
		{"north is reachable", health.Check{Status: health.Warn, Members: []mesh.ClusterName{"west", "north"}}, "warning"},
		{"the message decides nothing", health.Check{Status: health.Warn, Message: `cluster "west"`}, "warning"},
		{"a failure is always listed", health.Check{Status: health.Fail, Members: []mesh.ClusterName{"west"}}, "critical"},
	} {
		t.Run(tt.why, func(t *testing.T) {
			b := newBed()
			tt.check.ID = "document"
			b.Lost, b.Checks = []*adminpb.Cluster{{Name: "west", State: "dead"}}, []health.Check{tt.check}
			b.Snapshot.Trust = &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "north"}, {Name: "west"}}}
			if tt.listed == "" {
				b.want(t, "warning cluster/west")
			} else {
				b.want(t, tt.listed+" check/document", "warning cluster/west")
			}
		})
	}
}

func TestEvictedClusterIsNotBack(t *testing.T) {
	b := newBed()
	b.Lost = []*adminpb.Cluster{{Name: "west", State: "dead"}}
	b.pass(time.Minute, calls("a", "web", "west", 503, "UF", 5))
	b.want(t, "critical cluster/west web")
	b.Lost, b.Snapshot.Trust = nil, &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}}}
	b.want(t, "critical calls/shop/web web")
}

func TestMemberWhoseGatewayServesCausesNothing(t *testing.T) {
	b := newBed()
	b.Lost = []*adminpb.Cluster{{Name: "west", State: "left", GatewayUp: true}}
	b.pass(time.Minute, calls("a", "web", "west", 500, "", 5))
	b.want(t, "critical calls/shop/web web", "warning cluster/west")
	if got, want := b.report().Items[1].Summary, "cluster west: control plane unreachable"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAdviceLeavesTheVerdictGreen(t *testing.T) {
	b := newBed()
	b.Checks = []health.Check{{ID: "recovery-file", Status: "warn"}, {ID: "proxies", Status: "warn"}, {ID: "state", Status: "ok"}}
	if r := b.report(); r.Health != "well" || len(r.Advice) != 2 {
		t.Errorf("got %+v", r)
	}
	b.Proxies = []*adminpb.Proxy{{Instance: "shop/web-1"}}
	b.Checks = append(b.Checks, health.Check{ID: "secrets", Status: "warn"}, health.Check{ID: "recovery", Status: "fail"})
	b.want(t, "critical check/recovery", "warning check/proxies", "warning check/secrets")
}

func TestGatewayWithoutRoutes(t *testing.T) {
	served, unrouted := calls("door", "web", "east", 200, "", 6), calls("door", "", "", 404, "NR", 20)
	grpc := calls("door", "", "", 200, "", 5)
	grpc.Protocol, grpc.GRPC = mesh.GRPC, "14"
	for reason, tt := range map[string]struct {
		before, now []flow
		connected   bool
		want        []string
	}{
		"its route is deleted":           {[]flow{served}, []flow{unrouted}, true, []string{"critical gateway/shop/door"}},
		"a scanner at an idle one":       {nil, []flow{unrouted}, true, nil},
		"a scanner beside its visitors":  {[]flow{served}, []flow{served, unrouted}, true, nil},
		"its application responds a 404": {[]flow{served}, []flow{calls("door", "web", "east", 404, "", 20)}, true, nil},
		"a route leads nowhere":          {nil, []flow{calls("door", "", "", 503, "", 5)}, true, []string{"critical gateway/shop/door"}},
		"a gRPC route does":              {nil, []flow{grpc}, true, []string{"critical gateway/shop/door"}},
		"it is down":                     {[]flow{served}, nil, false, []string{"critical gateway/shop/door"}},
	} {
		for _, d := range []time.Duration{30 * time.Second, 20 * time.Minute} {
			t.Run(fmt.Sprint(reason, " for ", d), func(t *testing.T) {
				b, name := newBed(), mesh.WorkloadName{Namespace: "shop", Name: "door"}
				b.Snapshot.Workloads = b.Snapshot.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name, Ingress: true}})
				b.Proxies = []*adminpb.Proxy{{Instance: "shop/door", Connected: tt.connected}}
				b.pass(2*time.Minute, tt.before...)
				b.pass(d, tt.now...)
				b.want(t, tt.want...)
			})
		}
	}
}

func TestExpiredGatewayCertificateIsCritical(t *testing.T) {
	b, name := newBed(), mesh.CredentialName{Namespace: "shop", Name: "site"}
	b.Snapshot.Credentials = b.Snapshot.Credentials.With(map[mesh.CredentialName]*mesh.Credential{
		name: {Name: name, NotAfter: b.Now.Add(time.Second)},
	})
	b.Checks = []health.Check{{ID: "secrets", Status: "warn"}}
	b.want(t, "warning check/secrets")
	b.pass(10 * time.Second)
	b.want(t, "critical check/secrets")
}
