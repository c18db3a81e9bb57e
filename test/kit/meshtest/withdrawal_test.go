//go:build integration

package meshtest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// withdrawals lists the credentials that each action ends. Every other credential must keep working.
var withdrawals = []struct {
	name string
	act  func(*holders)
	ends []string
}{
	{"renewal", func(h *holders) { must(h.t, h.renew(h.atProxyPort("", h.proxy))) }, nil},
	{"planned rotation", func(h *holders) { rotate(h.t, h.east, &adminpb.RotateRootRequest{}) }, nil},
	{"forced rotation", func(h *holders) { rotate(h.t, h.east, &adminpb.RotateRootRequest{Forced: true}) },
		[]string{"member key", "proxy renewal", "proxy stream"}},
	{"revoke admin", func(h *holders) { h.revokeAdmin("child") },
		[]string{"child admin", "observer", "join token", "single-use token", "reusable token", "same name"}},
	{"revoke parent admin", func(h *holders) { h.revokeAdmin("parent") },
		[]string{"parent admin", "child admin", "observer", "join token", "single-use token", "reusable token", "same name"}},
	{"revoke other admin", func(h *holders) { h.revokeAdmin("other") }, []string{"other admin"}},
	{"revoke observer", func(h *holders) {
		rpc(h.t, adminrpc.NewObserversClient(h.east.Admin()).RevokeCredential, &adminpb.RevokeCredentialRequest{Name: "grafana"})
	}, []string{"observer"}},
	{"revoke join token", func(h *holders) {
		rpc(h.t, h.east.Federation().RevokeToken, &adminpb.RevokeTokenRequest{Id: "north"})
	}, []string{"join token"}},
	{"revoke enrollment tokens", func(h *holders) {
		for _, token := range []*adminpb.MachineToken{h.singleUse, h.reusable} {
			rpc(h.t, h.machines.RevokeMachineToken, &adminpb.RevokeMachineTokenRequest{Id: token.GetId()})
		}
	}, []string{"single-use token", "reusable token", "same name"}},
	{"revoke machine", func(h *holders) {
		if got := rpc(h.t, h.machines.RevokeMachine, &adminpb.RevokeMachineRequest{Name: "vm"}); got.GetOpenToken() != h.reusable.GetId() {
			h.t.Errorf("got %v, want the open token %s", got, h.reusable.GetId())
		}
	}, []string{"machine", "bootstrap token", "proxy renewal", "proxy stream", "same name"}},
	{"machine leaves", func(h *holders) {
		rpc(h.t, h.enrollment().Unenroll, &adminpb.UnenrollRequest{Machine: machineCredential("vm", 1)})
	}, []string{"machine", "bootstrap token", "proxy renewal", "proxy stream"}},
	{"remove workload", func(h *holders) {
		rpc(h.t, h.enrollment().Deregister, &adminpb.DeregisterOnMachineRequest{Machine: machineCredential("vm", 1), Name: "web"})
	}, []string{"proxy renewal"}},
	{"evict", func(h *holders) {
		rpc(h.t, h.east.Federation().EvictCluster, &adminpb.EvictClusterRequest{Cluster: "west"})
	}, []string{"member key", "rejoin token"}},
	{"block", func(h *holders) {
		rpc(h.t, h.east.Federation().BlockCluster, &adminpb.BlockClusterRequest{Cluster: "west"})
	}, []string{"member key"}},
	{"leave", func(h *holders) { rpc(h.t, h.west.Federation().Leave, &adminpb.LeaveRequest{}) }, []string{"member key"}},
	{"rejoin", func(h *holders) { must(h.t, h.join(h.rejoinToken)) }, []string{"member key", "rejoin token"}},
	{"transfer", func(h *holders) { transferTo(h.t, h.east, "west") }, []string{"join token", "rejoin token"}},
}

// TestWithdrawals tries every credential after every way of withdrawing one, on connections that were opened before.
func TestWithdrawals(t *testing.T) {
	t.Parallel()
	for _, w := range withdrawals {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			h := newHolders(t)
			w.act(h)
			for _, name := range w.ends {
				if !slices.ContainsFunc(h.uses, func(u credentialUse) bool { return u.credential == name }) {
					t.Fatalf("unknown credential %q", name)
				}
			}
			for _, u := range h.uses {
				ends := slices.Contains(w.ends, u.credential)
				// These two follow state that changes just after the command returns. A closed connection never recovers.
				if u.credential == "member key" || u.credential == "proxy renewal" {
					until(t, fmt.Sprintf("%s %s, rejected: %v", u.credential, u.how, ends), func() bool { return (u.try() != nil) == ends })
				} else if err := u.try(); (err != nil) != ends {
					t.Errorf("%s %s: got error %v, want rejected: %v", u.credential, u.how, err, ends)
				}
			}
		})
	}
}

func transferTo(t *testing.T, from *meshtest.Cluster, to string) {
	rpc(t, adminrpc.NewTransferClient(from.Admin()).TransferAuthority, &adminrpc.TransferAuthorityRequest{Cluster: to})
}

func TestEvictingAFormerAuthorityForcesARotation(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west", "north", "south"))
	west := m.Cluster("west")
	transferTo(t, m.Cluster("east"), "west")
	west.Restart()
	for _, c := range rpc(t, west.Federation().ListClusters, &adminpb.ListClustersRequest{}).GetClusters() {
		if c.GetHadRootKey() != (c.GetName() == "east") {
			t.Errorf("%s is listed as a former authority: %v", c.GetName(), c.GetHadRootKey())
		}
	}
	// A planned rotation that does not go on must not delay the forced one.
	rpc(t, west.Trust().RotateRoot, &adminpb.RotateRootRequest{PauseAfter: "distribute"})
	for _, name := range []string{"north", "east"} {
		warnings := rpc(t, west.Federation().EvictCluster, &adminpb.EvictClusterRequest{Cluster: name}).GetWarnings()
		told := strings.Contains(strings.Join(warnings, "\n"), "the root CA is being replaced")
		forced := rpc(t, west.Trust().TrustStatus, &adminpb.TrustStatusRequest{}).GetRotation().GetForced()
		if want := name == "east"; told != want || forced != want {
			t.Errorf("evicting %s: got the warnings %q and a forced rotation: %v, want one: %v", name, warnings, forced, want)
		}
	}
}
