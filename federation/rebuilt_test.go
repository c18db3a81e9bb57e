//go:build integration

package federation

import (
	"testing"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
)

func (c *cluster) exposed() *membership.Exposure {
	return c.core.Membership().Exposed(func() []audit.Entry { return c.core.Audit().Since(0) })
}

// rebuild replaces the member west by an empty cluster at another address.
func rebuild(t *testing.T, authority, west *cluster) *cluster {
	t.Helper()
	west.stop()
	token, _, err := authority.core.Membership().CreateToken(join.Grant{Cluster: "west", Rejoin: true})
	if err != nil {
		t.Fatal(err)
	}
	c := start(t)
	if _, err := c.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token, Gateways: []string{c.gateway}}); err != nil {
		t.Fatal(err)
	}
	c.export(stand(exporting(), 1))
	return c
}

func TestRebuiltMemberIsReportedUntilTheRootIsRotated(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, north := all[0], all[2]
	lost := all[1].core.Membership().Issuer().Certificate.Subject.String()
	west := rebuild(t, east, all[1])
	incarnation := east.core.Membership().Roster().Current().Version.Seq
	for _, c := range []*cluster{east, north} {
		c.until("the catalogue of the new incarnation", func() bool {
			return c.remote["west"] != nil && c.remote["west"].Version.Incarnation == incarnation
		})
	}
	together(east, west, north)
	for i, c := range []*cluster{east, west, north} {
		if c.exposed() == nil || len(c.core.Membership().Trust().Replaced) > 0 {
			t.Errorf("cluster %d does not report the lost key, or closes its connections before the rotation", i)
		}
	}
	rotated(t, false, east, west, north)
	for i, c := range []*cluster{east, west, north} {
		if c.exposed() != nil {
			t.Errorf("cluster %d reports the lost key after the rotation", i)
		}
		if got := c.core.Membership().Trust().Replaced; len(got) != 1 || got[0].Name != lost {
			t.Errorf("cluster %d closes the connections of %v, want those of %s", i, got, lost)
		}
	}
}

func TestRotateInARejoinTokenRetiresTheKeyButNotItsConnections(t *testing.T) {
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	token, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "west", Rejoin: true, Rotate: true})
	succeed(t, err)
	_, err = west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token})
	succeed(t, err)
	if east.exposed() == nil {
		t.Error("no rotation is due")
	}
	together(all...)
	rotated(t, false, east, west)
	if replaced := east.core.Membership().Trust().Replaced; east.exposed() != nil || len(replaced) > 0 {
		t.Errorf("after the rotation: got the exposure %v and the replaced CAs %v, want none", east.exposed(), replaced)
	}
}

func TestRejoinWithdrawsNoService(t *testing.T) {
	all := federation(t, "east", "west", "north")
	east, west, north := all[0], all[1], all[2]
	together(all...)
	for _, rejoin := range []func(){
		func() {
			token, _, err := east.core.Membership().CreateToken(join.Grant{Cluster: "west", Rejoin: true})
			succeed(t, err)
			_, err = west.core.Membership().Join(t.Context(), membership.JoinRequest{Token: token})
			succeed(t, err)
		},
		func() { west = rebuild(t, east, west) },
	} {
		before := east.core.subscriber.SignerKey("west")
		rejoin()
		for _, c := range []*cluster{east, north} {
			c.until("a catalogue under the new key", func() bool {
				key := c.core.subscriber.SignerKey("west")
				if len(c.withdrawn) > 0 {
					t.Errorf("the catalogues of %v were withdrawn", c.withdrawn)
				}
				return key != nil && !key.Equal(before)
			})
		}
	}
}
