package selfmetrics

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestPulse: what a cluster tells all others of itself.
func TestPulse(t *testing.T) {
	f := busy()
	if p := f.Pulse(Called{}); p != nil {
		t.Errorf("before its state is complete it says %+v", p)
	}
	f.Snapshot.Ready = true
	ratings, away, idle := mesh.ServiceName{Namespace: "shop", Name: "ratings"}, mesh.ServiceName{Namespace: "shop", Name: "away"}, mesh.ServiceName{Namespace: "shop", Name: "idle"}
	port := []mesh.Port{{Name: "http", Number: 80, TargetPort: 80, Protocol: mesh.HTTP}}
	f.Snapshot.Services = f.Snapshot.Services.With(map[mesh.ServiceName]*mesh.Service{
		ratings: {Name: ratings, Ports: port}, away: {Name: away, Ports: port}, idle: {Name: idle, Ports: port},
	})
	f.Snapshot.Backends = f.Snapshot.Backends.With(map[mesh.ServiceName]*mesh.Backends{
		ratings: {Instances: []*mesh.Workload{{Ready: true}}}, away: {Instances: []*mesh.Workload{{}}},
	})
	now := time.Unix(10_000, 0)
	window := func(heard time.Time) stat.Seen {
		store := telemetry.New(func() mesh.ClusterName { return "east" })
		row := func(from, source, destination mesh.ClusterName, service string, code uint16, n uint64) {
			counts := traffic.Counts{Requests: n}
			counts.Buckets[4] = n // up to 25 ms
			store.Add(heard, from, traffic.Series{
				Reporter: traffic.Destination, Protocol: mesh.HTTP, Code: code, Service: mesh.Host(service + ".shop.svc.cluster.local"),
				Source: traffic.Party{Cluster: source, Workload: "web"}, Destination: traffic.Party{Cluster: destination, Workload: service},
			}, counts)
		}
		row("east", "east", "east", "reviews", 200, 95)
		row("east", "west", "east", "reviews", 503, 5) // 5 %: not yet too many
		row("east", "east", "east", "ratings", 200, 17)
		row("east", "east", "east", "ratings", 503, 3)
		row("west", "east", "west", "details", 503, 1000)
		return stat.Seen{Now: now, Window: store.Window(now, observe.PulsePeriod)}
	}
	want := &observe.Pulse{
		At: f.Now, Services: &observe.PulseServices{Well: 1, Failing: 1, Unanswered: 1}, Proxies: &observe.PulseProxies{Synced: 2, Behind: 1},
		Calls: &observe.PulseCalls{Number: 120, Failed: 8, P99: 24850 * time.Microsecond}, Findings: &observe.PulseFindings{Warnings: 2},
		CertificateEnds: time.Unix(700, 0), IntermediateEnds: time.Unix(4000, 0), RootEnds: time.Unix(5000, 0),
	}
	if diff := cmp.Diff(want, f.Pulse(CalledOf(window(now), "east"))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for why, seen := range map[string]stat.Seen{
		"proxies that have said nothing for a minute": window(now.Add(-time.Minute)), "no proxy": {Now: now},
	} {
		if got := f.Pulse(CalledOf(seen, "east")); got.Calls != nil {
			t.Errorf("%s: calls are %+v, want unknown", why, got.Calls)
		}
	}
	if p := (&Facts{Snapshot: &world.Snapshot{Ready: true}}).Pulse(Called{}); p.Calls != nil || !p.RootEnds.IsZero() || p.Services.Well != 0 {
		t.Errorf("of a new cluster: %+v", p)
	}
}
