//go:build integration

package streams

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/mesh"
)

func TestHeartbeatsFollowTheSubscribersInterest(t *testing.T) {
	for what, test := range map[string]struct {
		interest     *cataloguepb.Interest
		beats, whole int // in 50 s, after the first
	}{
		"an importer": {&cataloguepb.Interest{Imports: true}, 50, 0},
		"a neighbour": {&cataloguepb.Interest{Notices: true}, 2, 0},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFederation(t)
				exporter, importer := f.node(east), f.node(west)
				exporter.start()
				importer.start()
				importer.stop() // only its dialer is needed
				conn, err := importer.dialer.Dial(t.Context(), east, mesh.ALPNSync)
				if err != nil {
					t.Fatal(err)
				}
				client, err := overConn(conn, codec{CodecV2: encoding.GetCodecV2("proto")})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = client.Close() }()
				stream, err := peerrpc.NewSyncClient(client).Subscribe(t.Context())
				if err == nil {
					hello := &cataloguepb.Hello{Interest: test.interest}
					err = stream.Send(&cataloguepb.SubscribeRequest{Kind: &cataloguepb.SubscribeRequest_Hello{Hello: hello}})
				}
				if err != nil {
					t.Fatal(err)
				}
				beats, whole := -1, -1
				for end := time.Now().Add(50*time.Second + Heartbeat/2); ; {
					m, err := stream.Recv()
					if err != nil {
						t.Fatal(err)
					}
					if time.Now().After(end) {
						break
					}
					if beats++; proto.Size(m.GetHeartbeat()) > 0 {
						whole++
					}
				}
				if beats != test.beats || whole != test.whole {
					t.Errorf("%d heartbeats, %d of them whole; want %d and %d", beats, whole, test.beats, test.whole)
				}
			})
		})
	}
}
