package admin

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

func TestOnlyWarningsAboutLostMembersAreConsequences(t *testing.T) {
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "north"}, {Name: "west"}}}
	north := mesh.SetRemote{Cluster: "north", Catalogue: &mesh.Catalogue{Cluster: "north", Reachable: true}}
	snapshot, now := world.Folded{}.Apply(mesh.SetTrust{Trust: trust}, north).Snapshot(), time.Unix(1_800_000_000, 0)
	for _, tt := range []struct {
		id                 string
		members, failingIn []mesh.ClusterName
		want               string
	}{
		{"streams", []mesh.ClusterName{"west"}, nil, "peers"},
		{"streams", []mesh.ClusterName{"west", "north"}, nil, ""},
		{"freshness", []mesh.ClusterName{"north"}, nil, ""},
		{"document", []mesh.ClusterName{"west"}, nil, ""},
		{"calls", nil, []mesh.ClusterName{"west"}, "peers"},
		{"calls", nil, []mesh.ClusterName{"west", "north"}, ""},
	} {
		store := telemetry.New(func() mesh.ClusterName { return "east" })
		for _, in := range tt.failingIn {
			store.Add(now, "east", traffic.Series{
				Destination: traffic.Party{Cluster: in}, Service: "web.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 503, Flags: "UF",
			}, traffic.Counts{Requests: 10})
		}
		all := []health.Check{{ID: tt.id, Status: health.Warn, Members: tt.members}}
		markConsequences(all, snapshot, now, store.Window(now, checks.CallsWindow))
		if all[0].CausedBy != tt.want {
			t.Errorf("%+v: caused by %q", tt, all[0].CausedBy)
		}
	}
}

func TestWarningIsAConsequenceOfWhatIsolatesItsMembers(t *testing.T) {
	west, both := []mesh.ClusterName{"west"}, []mesh.ClusterName{"west", "north"}
	all := []health.Check{
		{ID: "ip-family", Status: health.Warn, Members: west, Isolates: true},
		{ID: "outbound", Status: health.Warn, Members: west},
		{ID: "followers", Status: health.Warn, Members: both},
	}
	markConsequences(all, &world.Snapshot{}, time.Now(), telemetry.Window{})
	for i, want := range []string{"", "ip-family", ""} {
		if all[i].CausedBy != want {
			t.Errorf("%s is caused by %q, want %q", all[i].ID, all[i].CausedBy, want)
		}
	}
}
