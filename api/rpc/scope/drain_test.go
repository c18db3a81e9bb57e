package scope

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

func TestDrainStatusHasOnlyTheViewersService(t *testing.T) {
	const own, other = "cart.shop.svc.cluster.local", "db.vault.svc.cluster.local"
	status := &adminrpc.DrainStatusResponse{
		Cluster: "east", Sessions: map[string]uint64{own: 1, other: 2},
		Flows:   []*adminrpc.DrainFlow{{Host: own, From: "west", Stays: "boundary", Detail: "DestinationRule vault/eu"}, {Host: other}},
		Service: &adminrpc.DrainedExport{SharesPodsWith: []string{"admin"}},
	}
	v := view{Of("shop"), &adminrpc.ServiceDrainStatusRequest{Namespace: "shop", Name: "cart"}}
	if !v.filter(status.ProtoReflect()) || strings.Contains(status.String(), "vault") {
		t.Errorf("the team gets %v", status)
	}
	if len(status.Flows) != 1 || status.Flows[0].Stays != "boundary" ||
		status.Sessions[own] != 1 || len(status.Service.SharesPodsWith) != 1 {
		t.Errorf("the team's own data is incomplete: %v", status)
	}
	if (view{Of("shop"), &adminrpc.ServiceDrainStatusRequest{}}).filter(status.ProtoReflect()) {
		t.Error("the team gets a status without a namespace")
	}
}
