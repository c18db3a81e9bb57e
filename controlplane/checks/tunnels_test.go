package checks

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/tunnels"
)

func TestTunnelsOfMembersAndHubs(t *testing.T) {
	members := []mesh.Member{
		{Name: "east"}, {Name: "west"}, {Name: "north"},
		{Name: "shop", Via: []mesh.Tunnel{{Hub: "east", Port: 15500}, {Hub: "west", Port: 15501}}},
	}
	type reports = []*workloadpb.TunnelReport
	member := func(east, west string) *workloadpb.TunnelReport {
		return &workloadpb.TunnelReport{Failures: map[string]string{"east": east, "west": west}}
	}
	hub := func(shop string) *workloadpb.TunnelReport {
		return &workloadpb.TunnelReport{Failures: map[string]string{"shop": shop}}
	}
	none, one, two := tunnels.Ports{}, tunnels.Ports{First: 15500, Last: 15500}, tunnels.Ports{First: 15500, Last: 15501}
	for _, c := range []struct {
		why     string
		self    mesh.ClusterName
		offered tunnels.Ports
		reports reports
		want    health.Check // with a part of the message
	}{
		{"both hubs work", "shop", none, reports{member("", "")},
			health.Check{ID: "tunnel", Status: health.OK, Message: "via east (port 15500), west (port 15501)"}},
		{"one hub is down", "shop", none, reports{member("", "timeout")},
			health.Check{ID: "tunnel", Status: health.Warn, Message: "west: timeout"}},
		{"one gateway reaches no hub", "shop", none, reports{member("", ""), member("refused", "timeout")},
			health.Check{ID: "tunnel", Status: health.Warn, Message: "east: refused; west: timeout"}},
		{"both hubs are down", "shop", none, reports{member("refused", "timeout")},
			health.Check{ID: "tunnel", Status: health.Fail, Message: "no other cluster can call"}},
		{"no gateway reports", "shop", none, nil, health.Check{ID: "tunnel", Status: health.Fail, Message: "no east-west gateway"}},
		{"a hub without members", "north", two, reports{{}}, health.Check{ID: "hub", Status: health.OK, Message: "no member; 2 of 2"}},
		{"a hub with a member", "east", two, reports{hub(""), hub("")},
			health.Check{ID: "hub", Status: health.OK, Message: "shop (port 15500); 1 of 2"}},
		{"a full hub", "east", one, reports{hub("")}, health.Check{ID: "hub", Status: health.Warn, Message: "no free port"}},
		{"one replica lacks the member", "east", two, reports{hub(""), hub("no connection is parked")},
			health.Check{ID: "hub", Status: health.Warn, Message: "tunnel to shop"}},
		{"one replica does not know it", "east", two, reports{hub(""), {}},
			health.Check{ID: "hub", Status: health.Warn, Message: "tunnel to shop"}},
		{"a hub without a gateway", "east", two, nil, health.Check{ID: "hub", Status: health.Warn, Message: "tunnel to shop"}},
		{"a port is in use", "east", two, reports{{ListenFailure: "address already in use"}},
			health.Check{ID: "hub", Status: health.Fail, Message: "already in use"}},
		{"the range has shrunk", "west", one, reports{{}}, health.Check{ID: "hub", Status: health.Fail, Message: "ports of shop (port 15501)"}},
		{"the hub was turned off", "east", none, nil, health.Check{ID: "hub", Status: health.Fail, Message: "does not offer"}},
	} {
		got := Tunnels(&mesh.Trust{Self: c.self, Members: members}, c.offered, c.reports)
		if len(got) != 1 || got[0].ID != c.want.ID || got[0].Status != c.want.Status || !strings.Contains(got[0].Message, c.want.Message) {
			t.Errorf("%s: got %+v, want %+v", c.why, got, c.want)
		} else if (got[0].Hint == "") != (c.want.Status == health.OK) {
			t.Errorf("%s: hint %q with status %v", c.why, got[0].Hint, got[0].Status)
		}
	}
	if got := append(Tunnels(nil, two, nil), Tunnels(&mesh.Trust{Self: "north", Members: members}, none, nil)...); len(got) > 0 {
		t.Errorf("without a federation or without tunnels: got %+v, want no check", got)
	}
}
