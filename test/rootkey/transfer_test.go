//go:build long

package rootkey_test

import (
	"testing"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/trust/rootkey"
)

func TestAuthorityIsTransferredOnlyWhereTheKeyIsReachable(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	m := meshtest.Start(t, meshtest.Alone("east", "west", "north", "south"))
	east, west := m.Cluster("east"), m.Cluster("west")
	passphrase := found(t, east, options)
	west.Join(east.Token("west"))
	backUpAuthority(t, east)
	transfer := func() error {
		request := &adminrpc.TransferAuthorityRequest{Cluster: "west"}
		_, err := adminrpc.NewTransferClient(east.Admin()).TransferAuthority(t.Context(), request)
		return err
	}
	wantError(t, transfer(), "transfer_failed", "--vault-address")
	m.Cluster("north").Join(east.Token("north"))

	configure(west, options)
	if err := transfer(); err != nil {
		t.Fatal(err)
	}
	configure(east, rootkey.Options{})
	awaitCheck(t, east, "")
	m.Cluster("south").Join(west.Token("south"))
	rotate(t, west)
	awaitCheck(t, west, "ok", "vault:transit/root:3") // the version that east's backup names
	files := stored(t, west, east)
	for _, key := range exported(t, v) {
		if names := holding(t, key, files, passphrase); len(names) > 0 {
			t.Errorf("a root CA key is in %q", names)
		}
	}
}
