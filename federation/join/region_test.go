package join_test

import (
	"testing"

	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/mesh"
)

func TestTokenPinsRegion(t *testing.T) {
	a := newAuthority(t)
	token := func(g join.Grant) join.Config {
		t.Helper()
		text, _, err := a.m.CreateToken(g)
		must(t, err)
		decoded, err := join.Decode(text)
		must(t, err)
		return a.config(decoded)
	}
	joinIn := func(c join.Config, region string) error {
		c.Region = region
		_, err := join.Join(t.Context(), c)
		return err
	}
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
