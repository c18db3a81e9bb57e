package xdsserver

import (
	"strconv"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/stream"
)

func TestUnsupportedProxyIsRejectedAndReportedToTheLeader(t *testing.T) {
	built := func(as string) *corev3.Node {
		return &corev3.Node{UserAgentVersionType: &corev3.Node_UserAgentVersion{UserAgentVersion: as}}
	}
	for name, test := range map[string]struct {
		release  int
		node     *corev3.Node
		rejected string
	}{
		"0.8.0":            {node: &corev3.Node{ClientFeatures: []string{feature.FinalForm}}},
		"0.7.0":            {node: built("dev"), rejected: "0.7.0"},
		"0.5.0":            {node: built("v0.5.0"), rejected: "0.5.0"},
		"the next release": {release: version.Release + 1},
		"the one after":    {release: version.Release + 2, rejected: version.Name(version.Release + 2)},
	} {
		t.Run(name, func(t *testing.T) {
			follower, leader := newPlane(t, nil), newPlane(t, nil)
			follower.publish(1)
			follower.server.Changes(true)
			conn, err := grpc.NewClient("unix:"+follower.socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			ctx := metadata.AppendToOutgoingContext(t.Context(), "instance", "client")
			if test.release != 0 {
				ctx = metadata.AppendToOutgoingContext(ctx, "isthmus-release", strconv.Itoa(test.release))
			}
			client, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
			if err != nil {
				t.Fatal(err)
			}
			request := stream.RequestMessage(xds.Request{TypeURL: xds.ListenerType, Subscribe: []string{xds.Wildcard}})
			request.Node = test.node
			_ = client.Send(request) // Recv returns the cause
			_, err = client.Recv()
			if test.rejected == "" && err != nil || test.rejected != "" && hint.CodeOf(rpcerror.Error(err)) != version.CodeUnsupported {
				t.Fatalf("the stream returned %v", err)
			}
			leader.server.Import("follower", follower.server.Changes(false))
			got := leader.server.Status()
			if len(got) != 1 || got[0].Unsupported != (test.rejected != "") || got[0].Unsupported && got[0].Version != test.rejected {
				t.Errorf("the leader has %+v, want the rejected release %q", got, test.rejected)
			}
		})
	}
}
