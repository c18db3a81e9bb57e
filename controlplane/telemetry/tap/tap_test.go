package tap

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh"
)

func TestShareFor(t *testing.T) {
	for _, test := range []struct {
		why     string
		most    uint32
		matched uint64
		want    uint32
	}{
		{"nothing comes", 100, 0, 10_000},
		{"all can be shown", 100, 100, 10_000},
		{"a few too many", 100, 110, 10_000},
		{"ten times as many", 100, 1000, 1250},
		{"more than can be", 1, 1 << 32, 1},
	} {
		if got := shareFor(test.most, test.matched); got != test.want {
			t.Errorf("%s: share %d, want %d", test.why, got, test.want)
		}
	}
}

// serve runs a gRPC server until the test ends, and gives a connection to it.
func serve(t *testing.T, register func(*grpc.Server)) *grpc.ClientConn {
	t.Helper()
	listener, server := bufconn.Listen(1<<20), grpc.NewServer()
	register(server)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///x", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func call(from, to mesh.ClusterName, server bool) *tappb.Call {
	return &tappb.Call{
		Source: &tappb.Party{Cluster: string(from), Namespace: "shop", Workload: "web"}, Destination: &tappb.Party{Cluster: string(to), Namespace: "shop", Workload: "reviews"},
		Protocol: "http", Code: 200, Server: server, Path: "/\x1b",
	}
}

// agent is one end of a stream, as a proxy has it.
func agent(t *testing.T, h *Hub) workloadrpc.Tap_TapClient {
	t.Helper()
	conn := serve(t, func(s *grpc.Server) {
		workloadrpc.RegisterTapServer(s, &Agents{Hub: h, Identify: func(context.Context) (mesh.ProxyID, error) { return mesh.ProxyID{}, nil }})
	})
	stream, err := workloadrpc.NewTapClient(conn).Tap(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// TestHub: an agent is told what to show while somebody looks, and that nobody does any more.
func TestHub(t *testing.T) {
	h := New(slog.New(slog.DiscardHandler))
	stream := agent(t, h)
	ctx, cancel := context.WithCancel(t.Context())
	got, ended := make(chan *tappb.Told), make(chan error, 1)
	go func() {
		ended <- h.Watch(ctx, &tappb.Filter{Path: "/a"}, 3, func(told *tappb.Told) error {
			if len(told.Calls) > 0 || told.Matched > 0 {
				got <- told
			}
			return nil
		})
	}()
	wishes, err := stream.Recv()
	if err != nil || len(wishes.Wishes) != 1 || wishes.Wishes[0].GetFilter().GetPath() != "/a" || wishes.Wishes[0].Most != 3 {
		t.Fatalf("the agent is told %v, %v", wishes, err)
	}
	id := wishes.Wishes[0].Id
	many := &tappb.Told{Id: id, Matched: 50}
	for range 5 {
		many.Calls = append(many.Calls, call("east", "west", false))
	}
	for _, told := range []*tappb.Told{{Id: id + 1, Calls: many.Calls, Matched: 5}, many} {
		if err := stream.Send(told); err != nil {
			t.Fatal(err)
		}
	}
	if told := <-got; len(told.Calls) != 3 || told.Calls[0].Path != "/?" {
		t.Errorf("shown %v, want 3 calls that can be printed", told)
	}
	if told := <-got; told.Matched != 50 || told.Share != 10_000 {
		t.Errorf("told %v, want that there were 50", told)
	}
	for wishes.Wishes[0].Share == 10_000 {
		if wishes, err = stream.Recv(); err != nil || len(wishes.Wishes) != 1 {
			t.Fatalf("the agent is told %v, %v", wishes, err)
		}
	}
	if share := wishes.Wishes[0].Share; share != 750 {
		t.Errorf("%d of 10,000 calls are looked at, want 750: 3 of 50, and a few more", share)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	for len(wishes.GetWishes()) > 0 {
		if wishes, err = stream.Recv(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestNonsense ends the stream of an agent that tells of calls what no agent of ours does.
func TestNonsense(t *testing.T) {
	for why, told := range map[string]*tappb.Told{
		"a protocol of its own": {Calls: []*tappb.Call{{Protocol: "ftp"}}},
		"too many calls":        {Calls: make([]*tappb.Call, maxCalls+1)},
	} {
		for i := range told.Calls {
			if told.Calls[i] == nil {
				told.Calls[i] = call("east", "west", false)
			}
		}
		stream := agent(t, New(slog.New(slog.DiscardHandler)))
		if err := stream.Send(told); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v, want that the stream ends", why, err)
		}
	}
}

// teller is another cluster.
type teller struct {
	peerrpc.UnimplementedSyncServer
	told []*tappb.Told
	err  error
}

func (s *teller) Tap(_ *tappb.Wish, stream grpc.ServerStreamingServer[tappb.Told]) error {
	for _, told := range s.told {
		if err := stream.Send(told); err != nil {
			return err
		}
	}
	if s.err == nil {
		<-stream.Context().Done()
	}
	return s.err
}

// TestWatchAll: a cluster speaks of itself alone, and one that says nothing is named once.
func TestWatchAll(t *testing.T) {
	tellers := map[mesh.ClusterName]*teller{
		"west":  {told: []*tappb.Told{{Calls: []*tappb.Call{call("east", "west", true), call("east", "north", true), call("north", "west", false)}}}},
		"north": {err: status.Error(codes.FailedPrecondition, "it does not allow\x1b tap")},
		"south": {told: []*tappb.Told{{Calls: []*tappb.Call{{Protocol: "ftp"}}}}},
	}
	conns := map[mesh.ClusterName]grpc.ClientConnInterface{}
	for name, s := range tellers {
		conns[name] = serve(t, func(g *grpc.Server) { peerrpc.RegisterSyncServer(g, s) })
	}
	m := Mesh{
		Self: func() mesh.ClusterName { return "east" }, Others: func() []mesh.ClusterName { return []mesh.ClusterName{"west", "north", "south", "gone"} },
		Connection: func(c mesh.ClusterName) grpc.ClientConnInterface { return conns[c] },
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var calls []*tappb.Call
	silent := map[string]string{}
	enough := errors.New("enough")
	err := New(slog.New(slog.DiscardHandler)).WatchAll(ctx, m, &tappb.Filter{}, 100, func(r *adminpb.TapResponse) error {
		calls = append(calls, r.GetTold().GetCalls()...)
		if r.Silent != "" {
			silent[r.Cluster] += r.Silent
		}
		if len(calls) > 0 && len(silent) == 3 {
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) || len(calls) != 1 || calls[0].Destination.Cluster != "west" {
		t.Errorf("%v: shown %v, want the one call that west's server got", err, calls)
	}
	if silent["north"] != "it does not allow? tap" || silent["gone"] != "the cluster is not connected" || silent["south"] == "" {
		t.Errorf("silent: %q", silent)
	}
}
