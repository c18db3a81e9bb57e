package explain_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// northBehind returns east while only north exports pay, through some hubs.
func northBehind(t *testing.T, hubs string) world.Folded {
	state := eastWith(t, northExports("", "pay"))
	trust := *state.Snapshot().Trust
	trust.Members = slices.Clone(trust.Members)
	north, _ := trust.Member("north")
	for _, hub := range strings.Fields(hubs) {
		north.Via = append(north.Via, mesh.Tunnel{Hub: mesh.ClusterName(hub), Port: 15500})
	}
	tunnels.Follow(north, func(via mesh.Tunnel) []mesh.Gateway {
		hub, _ := trust.Member(via.Hub)
		return hub.Gateways
	})
	return state.Apply(mesh.SetTrust{Trust: &trust})
}

func TestWhatIfFollowsHubs(t *testing.T) {
	for _, c := range []struct{ hubs, changes, want string }{
		{"west", "cluster:west=gone", "none"},
		{"west", "gateway:west=gone", "none"},
		{"west", "evict:west", "none"},
		{"west", "link:east-west=cut", "none"},
		{"west", "link:north-west=cut", "none"},
		{"west", "link:east-north=cut", "north"},
		{"west", "cluster:west=drained", "north"},
		{"west", "gateway:east=gone", "north"},
		{"east", "gateway:east=gone", "none"},
		{"east", "link:east-north=cut", "none"},
		{"east west", "cluster:west=gone", "north"},
		{"east west", "cluster:west=gone gateway:east=gone", "none"},
		{"east west", "gateway:north=gone evict:west", "none"},
	} {
		var changes []explain.Change
		for _, text := range strings.Fields(c.changes) {
			change, err := explain.ParseChange(text)
			if err != nil {
				t.Fatal(err)
			}
			changes = append(changes, change)
		}
		state, err := explain.Apply(northBehind(t, c.hubs), changes, nil, "shop")
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := servedBy(t, state, "caller-eu-a", payEverywhere); got != c.want {
			t.Errorf("behind %s, with %s: served by %s, want %s", c.hubs, c.changes, got, c.want)
		}
	}
}

func TestHubOutsideABoundaryIsReported(t *testing.T) {
	forHost := func(host string) string { return manifest("DestinationRule", "shop/limit", "{host: "+host+"}") }
	for _, c := range []struct {
		hubs, boundary, object string
		want                   bool
	}{
		{"west", "region/eu", meshSettings("{}"), true},
		{"east west", "region/eu", forHost("pay"), true},
		{"west", "cluster/north", forHost("'*.local'"), true},
		{"west", "region/eu", forHost("payroll"), false},
		{"west", "region/eu cluster/west", forHost("pay"), false},
		{"west", "cluster/east", forHost("pay"), false},
		{"east", "cluster/north", forHost("pay"), false},
	} {
		state := northBehind(t, c.hubs).Apply(applied(t, withAnnotation("isthmus.dev/boundary: "+c.boundary, c.object))...)
		_, answer := servedBy(t, state, "caller-eu-a", payEverywhere)
		found, explained := findingsOf(state, "ISM0339"), strings.Contains(fmt.Sprint(answer.Steps), "to north passes through hub")
		if (len(found) > 0) != c.want || explained != c.want {
			t.Errorf("%+v: findings for %v, explained: %t", c, found, explained)
		}
	}
}
