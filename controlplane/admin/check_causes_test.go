package admin

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestOnlyWarningsAboutLostMembersAreConsequences(t *testing.T) {
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "north"}, {Name: "west"}}}
	north := mesh.SetRemote{Cluster: "north", Catalogue: &mesh.Catalogue{Cluster: "north", Reachable: true}}
	snapshot, now := world.Folded{}.Apply(mesh.SetTrust{Trust: trust}, north).Snapshot(), time.Unix(1_800_000_000, 0)
	for _, tt := range []struct {
		id, message string
		failingIn   []mesh.ClusterName
		want        string
	}{
		{"streams", `no stream from cluster "west": timeout`, nil, "peers"},
		{"streams", `no stream from cluster "west": timeout; 2 findings in the catalogue of cluster "north"`, nil, ""},
		{"freshness", `stale data from cluster "north": metrics`, nil, ""},
		{"document", `cluster "west": invalid signature`, nil, ""},
		{"calls", "", []mesh.ClusterName{"west"}, "peers"},
		{"calls", "", []mesh.ClusterName{"west", "north"}, ""},
	} {
		store := telemetry.New(func() mesh.ClusterName { return "east" })
		for _, in := range tt.failingIn {
			store.Add(now, "east", traffic.Series{
				Destination: traffic.Party{Cluster: in}, Service: "web.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 503, Flags: "UF",
			}, traffic.Counts{Requests: 10})
		}
		check := &adminpb.Check{Id: tt.id, Status: "warn", Message: tt.message}
		if markConsequences([]*adminpb.Check{check}, snapshot, now, store.Window(now, callsWindow)); check.GetCausedBy() != tt.want {
			t.Errorf("%+v: caused by %q", tt, check.GetCausedBy())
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
		got := checkDenials(store.Window(now.Add(30*time.Second), usualWindow))
		if warns != (len(got) == 1 && strings.Contains(got[0].Message, "shop/web")) {
			t.Errorf("%d of 100 requests denied: got %v, want a warning: %v", denied, got, warns)
		}
	}
}
