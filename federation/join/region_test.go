package join_test

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

func TestTokenPinsRegion(t *testing.T) {
	a := newAuthority(t)
	token := func(g join.Grant) join.Config { return a.invite(t, g) }
	joinIn := func(c join.Config, region string) error { return joinFrom(t, c, region, nil) }
	wantRegion := func(c mesh.ClusterName, want string) {
		t.Helper()
		if m, ok := a.m.Trust().Member(c); !ok || m.Region != want {
			t.Errorf("%s is %+v, want it in region %q", c, m, want)
		}
	}

	west := token(join.Grant{Cluster: "west", Region: "us"})
	wantCode(t, joinIn(west, "eu"), join.CodeRefused)
	must(t, joinIn(west, "us")) // the refusal did not use up the token
	wantRegion("west", "us")

	must(t, joinIn(token(join.Grant{Cluster: "north", Region: "ap"}), ""))
	wantRegion("north", "ap")

	must(t, joinIn(token(join.Grant{Cluster: "south"}), "eu"))
	wantRegion("south", "eu")

	wantCode(t, joinIn(token(join.Grant{Cluster: "west", Region: "us", Rejoin: true}), "eu"), join.CodeRefused)
	wantRegion("west", "us")

	if _, _, err := a.m.CreateToken(join.Grant{Cluster: "other", Region: "Not A Region"}); err == nil {
		t.Error("created a token for an invalid region")
	}
}

func TestNewMemberTakesTheRegionOfItsNodes(t *testing.T) {
	several := []string{"eu", "us"}
	for _, c := range []struct {
		why, pinned, given string
		nodes              []string
		want               string
	}{
		{why: "no label"},
		{why: "one label", nodes: []string{"eu-west-1"}, want: "eu-west-1"},
		{why: "spellings of one label", nodes: []string{"Region_One", "region-one"}, want: "region-one"},
		{why: "the request wins", given: "ap", nodes: several, want: "ap"},
		{why: "the token wins", pinned: "ap", nodes: several, want: "ap"},
	} {
		t.Run(c.why, func(t *testing.T) {
			a := newAuthority(t)
			must(t, joinFrom(t, a.invite(t, join.Grant{Cluster: "west", Region: c.pinned}), c.given, c.nodes))
			must(t, joinFrom(t, a.invite(t, join.Grant{Cluster: "west", Rejoin: true}), "", []string{"moved"}))
			if m, ok := a.m.Trust().Member("west"); !ok || m.Region != c.want {
				t.Errorf("after a join and a rejoin, west is %+v, want it in region %q", m, c.want)
			}
		})
	}
}

func TestNodesWithoutOneRegionDoNotUseUpTheToken(t *testing.T) {
	a := newAuthority(t)
	token := a.invite(t, join.Grant{Cluster: "west"})
	for want, nodes := range map[string][]string{"several regions: eu, us": {"eu", "us"}, `"a..b"`: {"a..b"}} {
		err := joinFrom(t, token, "", nodes)
		wantCode(t, err, join.CodeRefused)
		if !strings.Contains(fmt.Sprint(err), want) || !strings.Contains(hint.Of(err), "--region") {
			t.Errorf("nodes in %q: %v, with the hint %q; want %s, and --region", nodes, err, hint.Of(err), want)
		}
	}
	must(t, joinFrom(t, token, "us", []string{"eu", "us"}))
}

func (a *authority) invite(t *testing.T, g join.Grant) join.Config {
	t.Helper()
	text, _, err := a.m.CreateToken(g)
	must(t, err)
	decoded, err := join.Decode(text)
	must(t, err)
	return a.config(decoded)
}

func joinFrom(t *testing.T, c join.Config, region string, nodes []string) error {
	c.Region, c.NodeRegions = region, nodes
	_, err := join.Join(t.Context(), c)
	return err
}
