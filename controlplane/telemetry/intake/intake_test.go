package intake

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	proxytelemetry "isthmus.dev/isthmus/proxy/telemetry"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/identity"
)

// web is whose proxy it is, by its registration. The agent is told something else.
var web = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v2", App: "web", Version: "v2", Principal: "east.mesh.example.com/ns/shop/sa/web"}

// controlPlane takes reports over loopback, and can be away.
type controlPlane struct {
	t       *testing.T
	address string
	store   *telemetry.Store
	server  *grpc.Server
	ended   chan error
	// deaf: reports are taken, and their acknowledgements lost with the stream.
	deaf atomic.Bool
	// gone: the workload is not registered any more.
	gone  atomic.Bool
	bytes atomic.Int64 // on all connections, both ways
}

// start starts one that knows nothing.
func (c *controlPlane) start() {
	c.t.Helper()
	c.store = telemetry.New(func() mesh.ClusterName { return "east" })
	c.resume(New(Config{
		Store: c.store, Log: slog.New(slog.DiscardHandler), Party: func(identity.Record) (traffic.Party, bool) {
			if c.gone.Load() {
				return traffic.Party{Cluster: "east", Workload: "web-1"}, false
			}
			return web, true
		},
		Caller: func(context.Context) (identity.Record, error) {
			return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web-1"}, Account: "web"}, nil
		},
	}))
}

// resume makes s reachable.
func (c *controlPlane) resume(s *Server) {
	c.t.Helper()
	l, err := net.Listen("tcp", c.address)
	if err != nil {
		c.t.Fatal(err)
	}
	c.address = l.Addr().String()
	c.server, c.ended = grpc.NewServer(grpc.StreamInterceptor(c.intercept)), make(chan error, 1)
	workloadrpc.RegisterTrafficServer(c.server, s)
	go func(server *grpc.Server, ended chan error) { ended <- server.Serve(metered{l, &c.bytes}) }(c.server, c.ended)
}

func (c *controlPlane) stop() {
	if c.server != nil {
		c.server.Stop()
		<-c.ended
		c.server = nil
	}
}

func (c *controlPlane) intercept(s any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	return handler(s, deafened{stream, &c.deaf})
}

type deafened struct {
	grpc.ServerStream
	deaf *atomic.Bool
}

func (d deafened) SendMsg(m any) error {
	if m.(*workloadpb.TrafficAck).GetNumber() > 0 && d.deaf.Swap(false) {
		return errors.New("the connection broke")
	}
	return d.ServerStream.SendMsg(m)
}

// metered counts bytes.
type metered struct {
	net.Listener
	bytes *atomic.Int64
}

func (m metered) Accept() (net.Conn, error) {
	conn, err := m.Listener.Accept()
	return meteredConn{conn, m.bytes}, err
}

type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (m meteredConn) Read(p []byte) (int, error) {
	n, err := m.Conn.Read(p)
	m.bytes.Add(int64(n))
	return n, err
}

func (m meteredConn) Write(p []byte) (int, error) {
	n, err := m.Conn.Write(p)
	m.bytes.Add(int64(n))
	return n, err
}

// requests are those that the control plane knows of, all from web.
func (c *controlPlane) requests() (n uint64) {
	c.t.Helper()
	for r := range c.store.Window(time.Now(), time.Hour).Rows() {
		if r.From != "east" || r.Source != web || r.Service != "reviews.shop.svc.cluster.local" {
			c.t.Fatalf("a count of %+v", r)
		}
		n += r.Requests
	}
	return n
}

func (c *controlPlane) await(why string, want uint64) {
	c.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		if got := c.requests(); got == want {
			return
		} else if got > want || time.Now().After(deadline) {
			c.t.Fatalf("%s: %d requests, want %d", why, got, want)
		}
	}
}

// agent reports to a control plane until it is killed.
type agent struct {
	t *testing.T
	*proxytelemetry.Collector
	kill func()
}

func startAgent(t *testing.T, c *controlPlane) *agent {
	t.Helper()
	a := &agent{t: t, Collector: proxytelemetry.NewCollector(func() traffic.Party { return traffic.Party{Cluster: "west", Workload: "somebody-else"} }, slog.New(slog.DiscardHandler))}
	conn, err := grpc.NewClient(c.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			_ = a.Report(ctx, workloadrpc.NewTrafficClient(conn)) // the control plane comes and goes
			conn.ResetConnectBackoff()
			time.Sleep(5 * time.Millisecond)
		}
	}()
	a.kill = func() { cancel(); <-ended; conn.Close() }
	t.Cleanup(a.kill)
	return a
}

// calls has Envoy say that n requests were answered, with each of some codes.
func (a *agent) calls(n uint64, codes ...string) {
	a.t.Helper()
	text := func(k, v string) *commonpb.KeyValue {
		return &commonpb.KeyValue{Key: k, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: v}}}
	}
	h := &metricspb.Histogram{AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA}
	for _, code := range codes {
		sum := 3 * float64(n)
		p := &metricspb.HistogramDataPoint{Count: n, Sum: &sum, ExplicitBounds: traffic.Bounds[:], BucketCounts: make([]uint64, len(traffic.Bounds)+1)}
		p.BucketCounts[2] = n
		p.Attributes = []*commonpb.KeyValue{text(traffic.TagService, "http/reviews.shop.svc.cluster.local"), text(traffic.TagPeer, "west/shop/reviews-v2/reviews/v2"), text(traffic.TagCode, code)}
		h.DataPoints = append(h.DataPoints, p)
	}
	answer, err := a.Export(context.Background(), &collectorpb.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{
		Metrics: []*metricspb.Metric{{Name: "traffic.source.requests", Data: &metricspb.Metric_Histogram{Histogram: h}}},
	}}}}})
	if err != nil || answer.GetPartialSuccess() != nil {
		a.t.Fatal(answer, err)
	}
}

// TestOnce: each call counts once, whoever of the two is killed, cut off or started again.
func TestOnce(t *testing.T) {
	c := &controlPlane{t: t, address: testport.Reserve(t).String()}
	c.start()
	t.Cleanup(c.stop)
	a := startAgent(t, c)
	a.calls(10, "200", "503")
	c.await("they are told", 20)

	c.deaf.Store(true)
	a.calls(1, "200")
	c.await("an acknowledgement is lost", 21)
	a.calls(2, "200")
	c.await("what was told before is known", 23)
	a.Settle(t.Context()) // else the acknowledgement may get lost with the control plane, and the next one is told again

	c.stop()
	for range 30 { // a minute of Envoy's reports
		a.calls(5, "200")
	}
	c.start()
	c.await("a new control plane is told what nobody knows, and no old totals", 150)
	a.calls(1, "200")
	c.await("then as before", 151)

	a.kill()
	b := startAgent(t, c)
	b.calls(4, "200")
	c.await("a new agent begins at 0, and takes nothing away", 155)

	c.gone.Store(true)
	b.calls(1, "200")
	c.await("the last words of a workload are its own, though it is deregistered", 156)
}

// TestQuiet: who has counted nothing says nothing, and a series that moves costs little, with everything that carries it.
func TestQuiet(t *testing.T) {
	c := &controlPlane{t: t, address: "127.0.0.1:0"}
	c.start()
	t.Cleanup(c.stop)
	a := startAgent(t, c)
	var codes []string
	for code := range 20 {
		codes = append(codes, []string{"2", "4"}[code/10]+"0"+string(rune('0'+code%10)))
	}
	settled := func() int64 {
		for n := c.bytes.Load(); ; {
			time.Sleep(50 * time.Millisecond)
			if now := c.bytes.Load(); now == n {
				return n
			} else {
				n = now
			}
		}
	}
	a.calls(100, codes...)
	c.await("they are told", 2000)
	before := settled()
	for range 10 {
		a.calls(100, codes...)
		settled()
	}
	c.await("they are told", 22000)
	each := (settled() - before) / 10 / int64(len(codes))
	if t.Logf("figure: one of %d series that move takes %d bytes of a connection", len(codes), each); each > 40 {
		t.Errorf("a series that moves takes %d bytes, want 40 at most", each)
	}
	if before = settled(); before != settled() {
		t.Error("an agent without anything to say sends something")
	}
}
