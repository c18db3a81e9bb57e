package app

import (
	"testing"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/rpc/transferadmin"
)

func TestTransferNeedsAWritingCredential(t *testing.T) {
	t.Parallel()
	a := founded(t)
	transfer := func(credential *adminpb.CreateAdminCredentialRequest) error {
		client := transferadmin.NewTransferClient(got(connect(t, selecting(t, a.credential(t, credential))))(t))
		_, err := client.TransferAuthority(t.Context(), &transferadmin.TransferAuthorityRequest{Cluster: "west"})
		return err
	}
	failsWith(t, "read-only", transfer(&adminpb.CreateAdminCredentialRequest{Name: "wall", ReadOnly: true}), exit.NotAllowed, "not_allowed")
	failsWith(t, "writing", transfer(&adminpb.CreateAdminCredentialRequest{Name: "alice"}), exit.Failed, "not_a_member")
}
