//go:build integration

package controlplane

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/exit"
)

func TestCredentialsDoNotOutliveTheirCreator(t *testing.T) {
	t.Parallel()
	a, ctx := administer(t), t.Context()
	const hour = 3600
	alice := a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "alice", TtlSeconds: hour})
	as := &administered{config: a.config, local: got(connect(t, selecting(t, alice)))(t)}
	child := as.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "child", TtlSeconds: 8000 * hour})
	as.local = got(connect(t, selecting(t, child)))(t)
	grandchild := as.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "grandchild"})

	public, _ := keyPair(t)
	grafana := &adminpb.IssueCredentialRequest{Name: "grafana", PublicKey: public}
	observer := got(adminrpc.NewObserversClient(as.local).IssueCredential(ctx, grafana))(t).GetCredential()
	federation, machines := adminrpc.NewFederationClient(as.local), adminrpc.NewMachinesClient(as.local)
	got(federation.Init(ctx, &adminpb.InitRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"127.0.0.1:15443"}}))(t)
	join := got(federation.CreateToken(ctx, &adminpb.CreateTokenRequest{Cluster: "west", TtlSeconds: 20 * hour}))(t)
	enroll := got(machines.CreateMachineToken(ctx, &adminpb.CreateMachineTokenRequest{TtlSeconds: 20 * hour}))(t)
	list := func() []*adminpb.AdminCredential {
		client := adminrpc.NewAdminCredentialsClient(a.local)
		return got(client.ListAdminCredentials(ctx, &adminpb.ListAdminCredentialsRequest{}))(t).GetCredentials()
	}
	all := list()
	const handling = 60 // a token's lifetime starts when its request has been handled
	for what, expires := range map[string]int64{
		"child": all[1].GetExpiresUnix(), "grandchild": all[2].GetExpiresUnix(), "observer": observer.GetEndsUnix(),
		"join token": join.GetExpiresUnix() - handling, "enrollment token": enroll.GetExpiresUnix() - handling,
	} {
		if late := expires - all[0].GetExpiresUnix(); late > 0 {
			t.Errorf("the %s expires %d s after alice", what, late)
		}
	}

	a.stop()
	a.start(t)
	a.credential(t, &adminpb.CreateAdminCredentialRequest{Name: "bob"})
	observers := adminrpc.NewObserversClient(a.local)
	unrelated := got(observers.IssueCredential(ctx, grafana))(t).GetCredential()
	got(adminrpc.NewAdminCredentialsClient(a.local).RevokeAdminCredential(ctx, &adminpb.RevokeAdminCredentialRequest{Name: "alice"}))(t)
	_, err := connect(t, selecting(t, grandchild))
	failsWith(t, "the grandchild", err, exit.NotAllowed, "credential_revoked")
	left := got(observers.ListCredentials(ctx, &adminpb.ListCredentialsRequest{}))(t).GetCredentials()
	if all := list(); len(all) != 1 || len(left) != 1 || left[0].GetSerial() != unrelated.GetSerial() {
		t.Errorf("got %v and %v, want only those that were created at the socket", all, left)
	}
}
