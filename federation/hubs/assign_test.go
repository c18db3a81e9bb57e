package hubs

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// testDocument has the authority east, the hub west that carries shop at port 15500, north, and a member without an address.
func testDocument() *document.Document {
	at := func(address string) []mesh.Gateway {
		return []mesh.Gateway{{Address: netip.MustParseAddrPort(address)}}
	}
	d := &document.Document{Federation: "mesh.test", Burnt: []document.Burnt{
		{Name: "evicted", Until: time.Now().Add(time.Hour)}, {Name: "long-gone", Until: time.Now().Add(-time.Hour)},
		{Name: "north", Until: time.Now().Add(time.Hour)}, // it has lost a key
	}}
	for _, m := range []mesh.Member{
		{Name: "east", Gateways: at("192.0.2.1:15443"), Authority: true},
		{Name: "west", Gateways: at("192.0.2.2:15600")},
		{Name: "north", Gateways: at("192.0.2.3:15443")},
		{Name: "shop", Gateways: at("192.0.2.2:15500"), Via: []mesh.Tunnel{{Hub: "west", Port: 15500}}},
		{Name: "hidden"},
	} {
		d.Members = append(d.Members, document.Member{Member: m})
	}
	return d
}

func TestWhichClustersCanBeHubs(t *testing.T) {
	for _, c := range []struct {
		why        string
		name       mesh.ClusterName
		hubs, code string
	}{
		{"a new cluster", "new", "west", ""},
		{"two hubs, one of them the authority", "north", "west east", ""},
		{"a member that changes its hub", "shop", "north", ""},
		{"no hub", "new", "", "usage"},
		{"too many", "new", "a b c d e", "usage"},
		{"one hub twice", "new", "west west", "usage"},
		{"the authority is never carried", "east", "west", document.CodeAuthority},
		{"nor is a hub", "west", "east", "usage"},
		{"not a member", "new", "evicted", document.CodeNoMember},
		{"its own hub", "north", "north", codeNotAHub},
		{"a hub behind a hub", "new", "shop", codeNotAHub},
		{"a hub without an address", "new", "hidden", codeNotAHub},
	} {
		err := checkHubs(testDocument(), c.name, strings.Fields(c.hubs))
		if (err == nil) != (c.code == "") || err != nil && (hint.CodeOf(err) != c.code || hint.Of(err) == "") {
			t.Errorf("%s: got %v with code %q, want code %q and a hint", c.why, err, hint.CodeOf(err), c.code)
		}
	}
}

func TestChoiceOfPorts(t *testing.T) {
	token := func(name, hub mesh.ClusterName, state string, left time.Duration) []join.Info {
		return []join.Info{{Cluster: name, State: state, Expires: time.Now().Add(left), Via: []mesh.Tunnel{{Hub: hub, Port: 15501}}}}
	}
	const three = "15500-15502"
	for _, c := range []struct {
		why     string
		name    mesh.ClusterName
		offered string
		tokens  []join.Info
		port    uint16
		code    string
	}{
		{"the first free one", "new", three, nil, 15501, ""},
		{"a member keeps its port", "shop", "15499-15502", nil, 15500, ""},
		{"unless the hub no longer offers it", "shop", "15510-15511", nil, 15510, ""},
		{"never the hub's own port", "new", "15600-15601", nil, 15601, ""},
		{"an open token holds its port", "new", three, token("other", "west", "open", time.Hour), 15502, ""},
		{"a second token gets the same port", "new", "15499-15502", token("new", "west", "open", time.Hour), 15501, ""},
		{"a join in progress holds its port", "new", three, token("other", "west", "used", time.Hour), 15502, ""},
		{"a token for a name that is free again", "new", three, token("long-gone", "west", "open", time.Hour), 15502, ""},
		{"a rejoin token of a member that has lost a key", "new", three, token("north", "west", "open", time.Hour), 15502, ""},
		{"a join that failed long ago", "new", three, token("other", "west", "used", -time.Hour), 15501, ""},
		{"a member that has moved since it joined", "new", three, token("north", "west", "used", time.Hour), 15501, ""},
		{"an evicted member", "new", three, token("evicted", "west", "used", time.Hour), 15501, ""},
		{"a revoked token", "new", three, token("other", "west", "revoked", time.Hour), 15501, ""},
		{"an expired token", "new", three, token("other", "west", "expired", -time.Hour), 15501, ""},
		{"a token for another hub", "new", three, token("other", "east", "open", time.Hour), 15501, ""},
		{"a full hub", "new", "15500-15501", token("other", "west", "open", time.Hour), 0, codeFull},
		{"no ports are offered", "new", "", nil, 0, codeNotAHub},
	} {
		var offered tunnels.Ports
		if err := offered.UnmarshalText([]byte(c.offered)); err != nil {
			t.Fatal(err)
		}
		got, err := choose(c.name, "west", offered, holders(testDocument(), c.tokens, "west"))
		if got.Port != c.port || (err == nil) != (c.code == "") || err != nil && hint.CodeOf(err) != c.code {
			t.Errorf("%s: port %d and error %v, want %d and code %q", c.why, got.Port, err, c.port, c.code)
		}
	}
}
