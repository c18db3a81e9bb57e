package stream

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// far is a pulse of another cluster.
func far() *observe.Pulse {
	ends := time.Now().Add(8 * time.Hour)
	return &observe.Pulse{
		Services: &observe.PulseServices{Well: 190, Unanswered: 2}, Proxies: &observe.PulseProxies{Synced: 1000, Behind: 3},
		Calls: &observe.PulseCalls{Number: 60_000, Failed: 130, P99: 180 * time.Millisecond}, Findings: &observe.PulseFindings{Warnings: 12},
		CertificateEnds: ends, IntermediateEnds: ends.AddDate(0, 2, 0), RootEnds: ends.AddDate(9, 0, 0),
	}
}

// exporting runs an exporter of west until the test ends.
func exporting(t *testing.T, pulse func() *observe.Pulse) *Exporter {
	t.Helper()
	e := NewExporter(ExporterConfig{
		Tally: observe.NewTally(time.Now()), Member: func(mesh.ClusterName) bool { return true }, Pulse: pulse,
		Exporter: func() *observe.Exporter { return &observe.Exporter{Self: &mesh.Member{Name: "west"}} },
		Peer:     func(context.Context) (mesh.ClusterName, bool) { return "east", true },
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- e.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	return e
}

// follow follows west in a federation of so many others, and waits until its status satisfies ok.
func follow(t *testing.T, others int, s server, ok func(Status) bool) Status {
	t.Helper()
	trust := &mesh.Trust{Self: "east", Members: make([]mesh.Member, others+1)}
	trust.Members[0].Name, trust.Members[1].Name = "east", "west"
	v := NewViewer(ViewerConfig{
		Trust: func() *mesh.Trust { return trust }, Catalogue: func(mesh.ClusterName) *catalog.Holding { return nil },
		Take: func(mesh.ClusterName, observe.Reading) {},
	})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	conn, ended := dial(t, s), make(chan bool)
	go func() { v.Follow(ctx, "west", conn); close(ended) }()
	defer func() { cancel(); <-ended }()
	for range v.heard.Watch(ctx) {
		if ok(v.Status()["west"]) {
			return v.Status()["west"]
		}
	}
	t.Fatalf("20 s, and the status is %+v", v.Status()["west"])
	return Status{}
}

// TestPulses: in a federation of 1,000 that nobody looks at, each says how it is, and nothing else. A cluster that does not know yet says
// nothing, and is asked again.
func TestPulses(t *testing.T) {
	var asked atomic.Int32
	e := exporting(t, func() *observe.Pulse {
		if asked.Add(1) == 1 {
			return nil
		}
		return far()
	})
	var questions atomic.Int32
	s := follow(t, 999, server{observe: func(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
		return e.Observe(&counting{g, &questions})
	}}, func(s Status) bool { return s.Pulse != nil })
	if s.Pulse.Calls == nil || *s.Pulse.Calls != *far().Calls || time.Since(s.Pulse.At).Abs() > 10*time.Second {
		t.Errorf("west is %+v, want %+v", s.Pulse, far())
	}
	if n := questions.Load(); n != 0 || s.Asked != 0 || !s.Told.IsZero() {
		t.Errorf("%d questions for digests, status %+v", n, s)
	}
	// The next stream has the last pulse at once, with its age.
	again := follow(t, 999, server{observe: e.Observe}, func(s Status) bool { return s.Pulse != nil })
	if asked.Load() != 2 || again.Dropped > 0 {
		t.Errorf("it was asked %d times, want 2; %+v", asked.Load(), again)
	}
}

// TestDue: there is a pulse for the first who comes, however long nobody has been there.
func TestDue(t *testing.T) {
	var b beat
	start := time.Unix(1000, 0)
	for i, test := range []struct {
		after   time.Duration
		viewers int
		want    bool
	}{{0, 0, false}, {time.Second, 0, false}, {2 * time.Second, 1, true}, {3 * time.Second, 1, false}} {
		if got := b.due(start.Add(test.after), test.viewers); got != test.want {
			t.Errorf("step %d: with %d viewers a pulse is made: %t, want %t", i, test.viewers, got, test.want)
		}
	}
}

// counting counts what a viewer asks.
type counting struct {
	grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]
	questions *atomic.Int32
}

func (c *counting) Recv() (*observepb.ObserveRequest, error) {
	r, err := c.BidiStreamingServer.Recv()
	if err == nil {
		c.questions.Add(1)
	}
	return r, err
}

// TestOlderViewer: one of a version that knows no pulses gets none: it would take one for a digest.
func TestOlderViewer(t *testing.T) {
	e := exporting(t, far)
	client := peerrpc.NewSyncClient(dial(t, server{observe: e.Observe}))
	newer, err := client.Observe(metadata.AppendToOutgoingContext(t.Context(), pulsesHeader, "1"))
	if err == nil {
		_, err = newer.Recv()
	}
	if err != nil {
		t.Fatalf("a newer one gets no pulse: %v", err)
	}
	older, err := client.Observe(t.Context()) // in the place of the other
	if err == nil {
		err = older.Send(&observepb.ObserveRequest{PeriodMs: 2000})
	}
	for range len(pastSlices) + 1 {
		response, failed := older.Recv()
		if failed != nil || err != nil {
			t.Fatal(err, failed)
		}
		if response.GetPulse() != nil || len(response.GetDigest()) == 0 {
			t.Errorf("an older one gets %v", response)
		}
	}
}

// TestHostilePulses: impossible ones are dropped, and those that come too often; both are counted, and the last good one stays.
func TestHostilePulses(t *testing.T) {
	s := follow(t, 999, server{observe: func(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
		impossible := far().Wire()
		impossible.Calls.Failed = 1 << 50
		for _, p := range []*observepb.Pulse{far().Wire(), impossible, far().Wire(), far().Wire(), far().Wire(), {}, {}, {}} {
			if err := g.Send(&observepb.ObserveResponse{Pulse: p}); err != nil {
				return err
			}
		}
		<-g.Context().Done()
		return nil
	}}, func(s Status) bool { return s.Dropped >= 4 })
	if s.Dropped != 4 || s.Pulse == nil || s.Pulse.Calls == nil {
		t.Errorf("%+v, want 4 dropped and the last good one", s)
	}
}

// meter counts what is read of a connection.
type meter struct {
	net.Conn
	read *atomic.Int64
}

func (m meter) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	m.read.Add(int64(n))
	return n, err
}

// TestPulseOnTheWire: what 1,000 clusters that tell how they are take, with gRPC, HTTP/2 and TLS.
func TestPulseOnTheWire(t *testing.T) {
	leaf := federationtest.New(t).Leaf("west", mesh.PathFederation)
	listener := bufconn.Listen(1 << 16)
	g := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{leaf}})))
	next := make(chan bool)
	peerrpc.RegisterSyncServer(g, server{observe: func(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
		for range next {
			if err := g.Send(&observepb.ObserveResponse{Pulse: far().Wire()}); err != nil {
				return err
			}
		}
		return nil
	}})
	go func() { _ = g.Serve(listener) }() // ends with Stop
	defer g.Stop()
	defer close(next)
	var read atomic.Int64
	raw, err := listener.DialContext(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := tunnel.Client(tls.Client(meter{raw, &read}, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := peerrpc.NewSyncClient(conn).Observe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const pulses = 100
	var before int64
	for i := range pulses + 1 {
		if i == 1 {
			before = read.Load() // the handshake, and the stream's beginning
		}
		next <- true
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	each := float64(read.Load()-before) / pulses
	in := 1000 * each / observe.PulsePeriod.Seconds()
	t.Logf("a pulse takes %.0f bytes on the wire; those of 1,000 clusters %.0f bytes/s", each, in)
	if in > 3000 {
		t.Errorf("1,000 clusters take %.0f bytes/s, want 3,000 at most", in)
	}
}
