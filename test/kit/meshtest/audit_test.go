//go:build integration

package meshtest_test

import (
	"os/user"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

func TestAuditLogNamesUser(t *testing.T) {
	me, err := user.Current()
	must(t, err)
	east := meshtest.Start(t, meshtest.Clusters("east", "west")).Cluster("east")
	ctx, federation, trust := t.Context(), east.Federation(), east.Trust()
	ok := func(_ any, err error) { t.Helper(); must(t, err) }
	ok(federation.CreateToken(ctx, &adminpb.CreateTokenRequest{Cluster: "north", Region: "eu"}))
	ok(federation.RevokeToken(ctx, &adminpb.RevokeTokenRequest{Id: "north"}))
	ok(federation.GrantNamespaces(ctx, &adminpb.GrantNamespacesRequest{Cluster: "west", Namespaces: []string{"*"}, TakeBack: true}))
	ok(trust.BackupAuthority(ctx, &adminpb.BackupAuthorityRequest{}))
	ok(federation.BlockCluster(ctx, &adminpb.BlockClusterRequest{Cluster: "west"}))
	ok(federation.EvictCluster(ctx, &adminpb.EvictClusterRequest{Cluster: "west"}))

	log, err := trust.Audit(ctx, &adminpb.AuditRequest{Verify: true})
	must(t, err)
	var got []string
	for _, item := range log.GetItems() {
		d := item.GetDetail()
		got = append(got, strings.Join(strings.Fields(item.GetAction()+" "+d["user"]+" "+d["userVerified"]+" "+d["region"]), " "))
	}
	by := " unix:" + me.Username + " true"
	want := []string{
		"token_created" + by, "token_used", "joined", "token_created" + by + " eu", "token_revoked" + by + " eu",
		"granted" + by, "recovery" + by, "blocked" + by, "evicted" + by, "recovery" + by,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("audit log (-want +got):\n%s", diff)
	}
}
