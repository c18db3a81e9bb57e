//go:build integration

package dashboard

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
)

// cannedAdmin responds to each unary RPC with a fixed message.
type cannedAdmin struct {
	grpc.ClientConnInterface
	responses map[string]proto.Message
}

func (c cannedAdmin) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	proto.Merge(reply.(proto.Message), c.responses[method])
	return nil
}

func TestRestrictedViewerGetsBanners(t *testing.T) {
	conn := cannedAdmin{responses: map[string]proto.Message{
		adminrpc.Federation_ListClusters_FullMethodName: &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{
			{Name: "west", State: "dead"}, {Name: "east", State: "ready", Drained: true},
		}},
		adminrpc.Trust_TrustStatus_FullMethodName: &adminpb.TrustStatusResponse{Phase: "soak"},
	}}
	a, err := findFor(scope.Of("shop"), "members")
	if err != nil {
		t.Fatal(err)
	}
	page, err := readMembers(t.Context(), clientsOf(conn, time.Time{}).within(a.scope), a)
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(page)
	want := `{"clusters":[{"name":"east","state":"ready","condition":"ready","health":"well","drained":true,"services":null},` +
		`{"name":"west","state":"dead","condition":"dead","health":"down","drained":false,"services":null}],"rotation":"soak","target":null}`
	if err != nil || string(got) != want {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}
