//go:build integration

package federation

import (
	"slices"
	"strconv"
	"testing"

	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
)

func TestMemberTwoReleasesAwayIsRejectedAndListed(t *testing.T) {
	t.Parallel()
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	if got := east.core.UnsupportedMembers(); len(got) > 0 {
		t.Fatalf("east rejects %v of its own release", got)
	}
	conn, err := west.core.dialer.Dial(t.Context(), "east", mesh.ALPNSync)
	succeed(t, err)
	client, err := tunnel.Client(conn)
	succeed(t, err)
	defer func() { _ = client.Close() }()
	ctx := metadata.AppendToOutgoingContext(t.Context(), "isthmus-release", strconv.Itoa(version.Release+2))
	stream, err := peerrpc.NewSyncClient(client).Subscribe(ctx)
	succeed(t, err)
	if _, err := stream.Recv(); hint.CodeOf(rpcerror.Error(err)) != version.CodeUnsupported {
		t.Errorf("the subscription ended with %v", err)
	}
	if got := east.core.UnsupportedMembers(); !slices.Equal(got, []mesh.ClusterName{"west"}) {
		t.Errorf("east lists %v, want west", got)
	}
}
