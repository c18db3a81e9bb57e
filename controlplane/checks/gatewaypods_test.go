package checks

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestCheckNamesPodsThatTheGatewayCannotReach(t *testing.T) {
	for _, tt := range []struct {
		reason, flags  string
		reporter       traffic.Reporter
		failed, served uint64
		warns          bool
	}{
		{"only probes still try the pod", "UF,URX", traffic.Passing, 4, 0, true},
		{"a pod has just left", "UF,URX", traffic.Passing, 2, 0, false},
		{"few of many connections", "UF", traffic.Passing, 5, 500, false},
		{"the Service has no pod", "UH", traffic.Passing, 50, 0, false},
		{"a sidecar could not connect", "UF", traffic.Source, 50, 0, false},
	} {
		store, now := telemetry.New(func() mesh.ClusterName { return "east" }), time.Unix(1_800_000_000, 0)
		store.Heard(now.Add(-time.Hour), "east")
		series := traffic.Series{Reporter: tt.reporter, Protocol: mesh.TCP, Service: "web.shop.svc.clusterset.local"}
		store.Add(now.Add(-2*time.Second), "east", series, traffic.Counts{Closed: tt.served})
		series.Flags = tt.flags
		store.Add(now.Add(-2*time.Second), "east", series, traffic.Counts{Closed: tt.failed})
		got := GatewayPods(store.Window(now, CallsWindow))
		if warns := len(got) == 1 && strings.Contains(got[0].Message, "shop/web"); warns != tt.warns {
			t.Errorf("%s: got %v, want a warning: %v", tt.reason, got, tt.warns)
		}
	}
}
