package stream

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
)

// server answers as another cluster.
type server struct {
	peerrpc.UnimplementedSyncServer
	observe func(grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error
}

func (s server) Observe(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
	return s.observe(g)
}

func (server) Subscribe(grpc.BidiStreamingServer[cataloguepb.SubscribeRequest, cataloguepb.SubscribeResponse]) error {
	return nil
}

// dial serves and gives a connection to it.
func dial(t *testing.T, s server) *grpc.ClientConn {
	t.Helper()
	listener, g := bufconn.Listen(1<<16), grpc.NewServer()
	peerrpc.RegisterSyncServer(g, s)
	go func() { _ = g.Serve(listener) }() // ends with Stop
	t.Cleanup(g.Stop)
	conn, err := grpc.NewClient("passthrough:west", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// TestEvicted: who is no member is told nothing, and no more once it has ceased to be one.
func TestEvicted(t *testing.T) {
	var member atomic.Bool
	e := NewExporter(ExporterConfig{
		Tally:  observe.NewTally(time.Now()),
		Member: func(mesh.ClusterName) bool { return member.Load() },
		Exporter: func() *observe.Exporter {
			return &observe.Exporter{Self: &mesh.Member{Name: "west"}}
		},
		Pulse: func() *observe.Pulse { return nil },
		Peer:  func(context.Context) (mesh.ClusterName, bool) { return "east", true },
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- e.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	client := peerrpc.NewSyncClient(dial(t, server{observe: e.Observe}))
	for _, was := range []bool{false, true} {
		member.Store(was)
		stream, err := client.Observe(ctx)
		if err == nil && was {
			err = stream.Send(&observepb.ObserveRequest{PeriodMs: 2000})
		}
		for range pastSlices {
			if was && err == nil {
				_, err = stream.Recv()
			}
		}
		if err != nil {
			t.Fatalf("a member is told nothing: %v", err)
		}
		member.Store(false)
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("no member any more, and the stream ended with %v", err)
		}
	}
}

// TestHuge: a message of 10 MB is not taken, and ends the stream alone.
func TestHuge(t *testing.T) {
	tries := make(chan bool, 1)
	conn := dial(t, server{observe: func(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
		if _, err := g.Recv(); err != nil {
			return err
		}
		err := g.Send(&observepb.ObserveResponse{Digest: make([]byte, 10<<20)})
		<-g.Context().Done() // the viewer ends it
		tries <- true
		return err
	}})
	v := NewViewer(ViewerConfig{
		Trust: func() *mesh.Trust {
			return &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
		},
		Catalogue: func(mesh.ClusterName) *catalog.Holding { return nil },
		Take:      func(_ mesh.ClusterName, told observe.Reading) { t.Errorf("taken: %+v", told) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan bool)
	go func() { v.Follow(ctx, "west", conn); close(ended) }()
	<-tries
	cancel()
	<-ended
	if s := v.Status()["west"]; !s.Told.IsZero() || s.Connected {
		t.Errorf("the cluster has told something: %+v", s)
	}
}
