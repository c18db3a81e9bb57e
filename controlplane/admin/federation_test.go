package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
)

func TestOnlyValidRequestsWaitForTheGatewayAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := membership.Open(membership.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		queries := 0
		f := &Membership{membership: m, MembershipConfig: MembershipConfig{Gateways: func(context.Context, []string) ([]string, error) {
			if queries++; queries < 5 {
				return nil, hint.Code(errors.New("no address yet"), platform.CodeNoGatewayAddress)
			}
			return []string{"192.0.2.1:15443"}, nil
		}}}
		expect := func(what string, err error, code string, wantQueries int) {
			t.Helper()
			if hint.CodeOf(err) != code || (err == nil) != (code == "") || queries != wantQueries {
				t.Errorf("%s: %v after %d queries, want the code %q after %d", what, err, queries, code, wantQueries)
			}
		}
		_, err = f.Join(t.Context(), &adminpb.JoinRequest{Token: "nonsense"})
		expect("a malformed token", err, join.CodeMalformed, 0)
		request := &adminpb.InitRequest{Cluster: "east", Federation: "mesh.example.com", NoWait: true}
		expect("a client that retries", f.InitUnattended(t.Context(), request), platform.CodeNoGatewayAddress, 1)
		request.NoWait = false
		expect("a client that waits", f.InitUnattended(t.Context(), request), "", 5)
		expect("a member", f.InitUnattended(t.Context(), request), join.CodeMember, 5)
	})
}

func TestFirstClusterTakesTheRegionOfItsNodes(t *testing.T) {
	for _, c := range []struct {
		given     string
		nodes     []string
		want, err string
	}{
		{},
		{nodes: []string{"eu-west-1"}, want: "eu-west-1"},
		{nodes: []string{"eu", "us"}, given: "ap", want: "ap"},
		{nodes: []string{"eu", "us"}, err: "usage"},
	} {
		m, err := membership.Open(membership.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		f := &Membership{membership: m, MembershipConfig: MembershipConfig{
			Gateways:    func(context.Context, []string) ([]string, error) { return []string{"192.0.2.1:15443"}, nil },
			NodeRegions: func(context.Context) ([]string, error) { return c.nodes, nil },
		}}
		err = f.InitUnattended(t.Context(), &adminpb.InitRequest{Cluster: "east", Federation: "mesh.example.com", Region: c.given})
		if hint.CodeOf(err) != c.err || (m.Trust() == nil) != (c.err != "") {
			t.Fatalf("%+v: error %v, federation %v", c, err, m.Trust())
		}
		if err == nil && m.Trust().Members[0].Region != c.want {
			t.Errorf("%+v: the region is %q", c, m.Trust().Members[0].Region)
		}
	}
}
