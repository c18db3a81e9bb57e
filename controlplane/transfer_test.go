//go:build integration

package controlplane

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/exit"
)

func TestTransferNeedsAWritingCredential(t *testing.T) {
	t.Parallel()
	a := founded(t)
	transfer := func(credential *adminpb.CreateAdminCredentialRequest) error {
		client := adminrpc.NewTransferClient(got(connect(t, selecting(t, a.credential(t, credential))))(t))
		_, err := client.TransferAuthority(t.Context(), &adminrpc.TransferAuthorityRequest{Cluster: "west"})
		return err
	}
	failsWith(t, "read-only", transfer(&adminpb.CreateAdminCredentialRequest{Name: "wall", ReadOnly: true}), exit.NotAllowed, "not_allowed")
	failsWith(t, "writing", transfer(&adminpb.CreateAdminCredentialRequest{Name: "alice"}), exit.Failed, "not_a_member")
}
