package checks

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestCheckWarnsOfUnansweredCalls(t *testing.T) {
	const host = "web.shop.svc.cluster.local"
	noEndpoint := traffic.Series{Protocol: mesh.HTTP, Code: 503, Flags: "UH"}
	for _, tt := range []struct {
		reason         string
		from           mesh.ClusterName
		series         traffic.Series
		failed, served uint64
		age            time.Duration
		warns          bool
	}{
		{"no endpoint is healthy", "east", noEndpoint, 5, 0, 0, true},
		{"one share of a split fails", "east", noEndpoint, 10, 90, 0, true},
		{"clients give up on a hung application", "east", traffic.Series{Protocol: mesh.HTTP, Flags: "DC"}, 5, 0, 0, true},
		{"a TCP server is dead", "east", traffic.Series{Reporter: traffic.Destination, Protocol: mesh.TCP, Flags: "UF"}, 5, 0, 0, true},
		{"a TCP client's second attempt succeeds", "east", traffic.Series{Protocol: mesh.TCP, Flags: "UF"}, 5, 0, 0, false},
		{"the application responds with errors", "east", traffic.Series{Protocol: mesh.HTTP, Code: 503}, 50, 0, 0, false},
		{"a route injects faults", "east", traffic.Series{Protocol: mesh.HTTP, Code: 503, Flags: "FI"}, 50, 0, 0, false},
		{"too few failures", "east", noEndpoint, 4, 0, 0, false},
		{"too small a share", "east", noEndpoint, 10, 1000, 0, false},
		{"the failures are over", "east", noEndpoint, 50, 0, time.Minute, false},
		{"another cluster counted them", "west", noEndpoint, 50, 0, 0, false},
	} {
		store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(1_800_000_000, 0)
		store.Heard(now.Add(-time.Hour), "east")
		tt.series.Service = host
		counts := traffic.Counts{Requests: tt.failed}
		if tt.series.Protocol == mesh.TCP {
			counts = traffic.Counts{Closed: tt.failed}
		}
		at := now.Add(-tt.age - 2*time.Second)
		store.Add(at, tt.from, tt.series, counts)
		store.Add(at, tt.from, traffic.Series{Service: host, Protocol: mesh.HTTP, Code: 200}, traffic.Counts{Requests: tt.served})
		got := Calls(store.Window(now, CallsWindow))
		if warns := len(got) == 1 && strings.Contains(got[0].Message, host); warns != tt.warns {
			t.Errorf("%s: got %v, want a warning: %v", tt.reason, got, tt.warns)
		}
	}
}

func TestCheckWarnsIfNearlyAllCallsAreDenied(t *testing.T) {
	for denied, warns := range map[uint64]bool{100: true, 50: false} {
		store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(1_800_000_000, 0)
		series := traffic.Series{Reporter: traffic.Destination, Service: "web.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 403}
		store.Add(now, "east", series, traffic.Counts{Requests: 100})
		series.Denial.Reason = denial.Authorization
		store.Add(now, "east", series, traffic.Counts{Denied: denied})
		got := Denials(store.Window(now.Add(30*time.Second), time.Minute))
		if warns != (len(got) == 1 && strings.Contains(got[0].Message, "shop/web")) {
			t.Errorf("%d of 100 requests denied: got %v, want a warning: %v", denied, got, warns)
		}
	}
}
