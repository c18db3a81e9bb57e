package translate_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"github.com/google/go-cmp/cmp"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/controlplane/allocate"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/xds/accesslog"
	"isthmus.dev/isthmus/xds/xdsname"
)

// counts are what the Envoys of a lab say of calls, as their agents read it.
type counts struct {
	mu  sync.Mutex
	all map[traffic.Series]*traffic.Counts
	bad []string // what is none of ours, or no delta
	// entries are single calls that they were asked to tell of.
	entries []*accesslog.Entry
	// spans are those of calls, by the workloads that tell them.
	spans []traffic.Span
	// long, if set, counts every entry about a connection as that of a long one.
	long *metrics.Connections
}

// agent stands in for the agent of a proxy that stands before self, and gives the path of its socket.
func (c *counts) agent(l *lab, name string, self traffic.Party) string {
	path := filepath.Join(l.dir, name+".agent")
	ln, err := net.Listen("unix", path)
	if err != nil {
		l.t.Fatal(err)
	}
	// The request of an export has the fields of MetricsData.
	srv := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(stream); method == "/opentelemetry.proto.collector.trace.v1.TraceService/Export" {
			return c.traced(self, stream)
		}
		var data metricspb.MetricsData
		if err := stream.RecvMsg(&data); err != nil {
			return err
		}
		for _, r := range data.ResourceMetrics {
			for _, s := range r.ScopeMetrics {
				for _, m := range s.Metrics {
					c.add(self, m)
				}
			}
		}
		return stream.SendMsg(&emptypb.Empty{})
	}))
	accesslogv3.RegisterAccessLogServiceServer(srv, &told{self: self, to: c})
	go func() { _ = srv.Serve(ln) }()
	l.t.Cleanup(srv.Stop)
	return path
}

func (c *counts) add(self traffic.Party, m *metricspb.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	read := func(attributes []*commonpb.KeyValue, kind metricspb.AggregationTemporality) (*traffic.Counts, traffic.Measure) {
		tags := map[string]string{}
		for _, a := range attributes {
			xdsname.SplitTag(tags, a.Key, a.Value.GetStringValue())
		}
		s, measure, err := traffic.Read(self, m.Name, tags)
		if err != nil || kind != metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA {
			c.bad = append(c.bad, fmt.Sprint(m.Name, tags, kind, err))
		}
		if c.all[s] == nil {
			c.all[s] = &traffic.Counts{}
		}
		return c.all[s], measure
	}
	for _, p := range m.GetHistogram().GetDataPoints() {
		to, _ := read(p.Attributes, m.GetHistogram().AggregationTemporality)
		to.Requests += p.Count
		if !slices.Equal(p.ExplicitBounds, traffic.Bounds[:]) {
			c.bad = append(c.bad, fmt.Sprint("bounds ", p.ExplicitBounds))
		}
	}
	for _, p := range m.GetSum().GetDataPoints() {
		to, measure := read(p.Attributes, m.GetSum().AggregationTemporality)
		if n := map[traffic.Measure]*uint64{
			traffic.Attempts: &to.Attempts, traffic.Opened: &to.Opened, traffic.Closed: &to.Closed, traffic.Sent: &to.Sent, traffic.Received: &to.Received,
		}[measure]; n != nil {
			*n += uint64(p.GetAsInt())
		}
	}
}

// sums are the counts by a text; those without one are left out.
func (c *counts) sums(text func(*traffic.Series) string) map[string]traffic.Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]traffic.Counts{}
	for s, n := range c.all {
		if key := text(&s); key != "" {
			sum := out[key]
			sum.Add(*n)
			out[key] = sum
		}
	}
	return out
}

// until waits for what get gives to be want: ten times as long as Envoy lets its agent wait.
func until[T any](t *testing.T, why string, want T, get func() T) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		got := get()
		d := cmp.Diff(want, got)
		if d == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: (-want +got)\n%s", why, d)
		}
	}
}

// seen is a series as a line.
func seen(s *traffic.Series) string {
	if s.Reporter == traffic.Passing {
		return ""
	}
	party := func(p traffic.Party) string { return p.Workload + "@" + string(p.Cluster) }
	by := ""
	if s.Route != "" {
		by = " by " + s.Route
	}
	return fmt.Sprintf("%s: %s > %s for %s/%s %d%s%s", s.Reporter, party(s.Source), party(s.Destination), s.Protocol, s.Service, s.Code, s.Flags, by)
}

// TestCounted: both ends of calls through a gateway count what the caller and the applications do.
func TestCounted(t *testing.T) {
	l := newLab(t)
	l.counts = &counts{all: map[traffic.Series]*traffic.Counts{}}
	west, north := l.cluster("west", podIP(1), podIP(2)), l.cluster("north", podIP(3))
	east := l.cluster("east")
	east.Remote["west"], east.Remote["north"] = exported(west), exported(north)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(t, `{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, spec: {hosts: [reviews.shop.svc.clusterset.local], http: [
		{name: forged, match: [{queryParams: {forge: {exact: "1"}}}], route: [{destination: {host: reviews.shop.svc.clusterset.local}}]},
		{route: [{destination: {host: reviews.shop.svc.clusterset.local}}]}]}}`)
	l.server(west, 0)
	l.server(west, 1)
	stopNorth := l.server(north, 0)
	l.gateway(west)
	l.gateway(north)
	ports := l.client(east)
	at := func(port uint32) string { return ports[RouteName(reviews.ClusterSetHost(), port)] }

	l.load(at(8080), "GET", 20)
	for range 10 {
		l.once(at(8080), "GET", "/?forge=1") // is answered 500
	}
	forged, _ := http.NewRequest("GET", "http://"+at(8080), nil)
	forged.Header = http.Header{"X-Isthmus-Peer": {"evil/evil/v6/http/evil"}, "Isthmus-Said": {"evil/evil/v6/http/evil"}}
	resp, err := http.DefaultClient.Do(forged)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	l.calls(at(9090), 7)
	connect := func() {
		conn, err := net.Dial("tcp", at(7000))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Write([]byte(strings.Repeat("x", 1000)))
		_, _ = io.CopyN(io.Discard, conn, int64(len("hello from north-0\n")+1000))
		conn.Close()
	}
	for range 3 {
		connect()
	}
	tcp := traffic.Counts{Opened: 3, Closed: 3, Received: 3000, Sent: 3057}
	until(t, "requests and connections at both ends", map[string]traffic.Counts{
		"source: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 200 by shop/r[1]": {Requests: 21},
		"source: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 500 by forged":    {Requests: 10},
		"source: caller@east > reviews@north for grpc/reviews.shop.svc.clusterset.local 200 by shop/r[1]": {Requests: 7},
		"source: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 0":                {Attempts: 31},
		"source: caller@east > reviews@north for grpc/reviews.shop.svc.clusterset.local 0":                {Attempts: 7},
		"source: caller@east > reviews@north for tcp/reviews.shop.svc.clusterset.local 0":                 tcp,
		"destination: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 200":         {Requests: 21},
		"destination: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 500":         {Requests: 10},
		"destination: caller@east > reviews@north for grpc/reviews.shop.svc.clusterset.local 200":         {Requests: 7},
		"destination: @east > reviews@north for tcp/reviews.shop.svc.cluster.local 0":                     tcp,
	}, func() map[string]traffic.Counts { return l.counts.sums(seen) })

	gateway := l.members[1].Gateways[0].Address.String()
	if got := l.knock(gateway, mesh.SlotSNI(0, 8080, "", payroll.ClusterSetHost()), []string{id("east", "shop", "caller")}); got != "refused" {
		t.Errorf("the gateway answers %s for a name that it does not have", got)
	}
	until(t, "connections at the gateways, by what is asked for", "north passed 3 that have ended, and others; west refused 1 without a name", func() string {
		sums := l.counts.sums(func(s *traffic.Series) string {
			if s.Reporter != traffic.Passing {
				return ""
			}
			return fmt.Sprintf("%s %s %v", s.Destination.Cluster, s.Service, s.Unreached())
		})
		passed, refused := sums["north "+string(reviews.ClusterSetHost())+" false"], sums["west  true"]
		if passed.Closed != 3 || passed.Opened <= 3 || passed.Received < 3000 || passed.Sent < 3057 || refused != (traffic.Counts{Closed: 1}) {
			return fmt.Sprint(sums)
		}
		return "north passed 3 that have ended, and others; west refused 1 without a name"
	})
	l.wake("client", traffic.WakeAt[traffic.Source].Share, traffic.WholeShare)
	l.wake("north-0", traffic.WakeAt[traffic.Destination].Share, traffic.WholeShare)
	l.once(at(8080), "GET", "/secret?token=1")
	l.calls(at(9090), 1)
	connect()
	awake := map[string]int{
		"source: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 200 GET /secret?token=1":                      1,
		"source: caller@east > reviews@north for grpc/reviews.shop.svc.clusterset.local 200 POST /grpc.health.v1.Health/Check 0":      1,
		"source: caller@east > reviews@north for tcp/reviews.shop.svc.clusterset.local 0 1000+1019":                                   1,
		"destination: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 200 GET /secret?token=1":                 1,
		"destination: caller@east > reviews@north for grpc/reviews.shop.svc.clusterset.local 200 POST /grpc.health.v1.Health/Check 0": 1,
		"destination: @east > reviews@north for tcp/reviews.shop.svc.cluster.local 0 1000+1019":                                       1,
	}
	until(t, "what is called while the loggers are awake", awake, l.counts.lines)
	l.wake("client", traffic.WakeAt[traffic.Source].Share, 0)
	l.wake("north-0", traffic.WakeAt[traffic.Destination].Share, 0)
	l.wake("client", traffic.WakeAt[traffic.Source].Status, 500)
	l.once(at(8080), "GET", "/untold")
	l.once(at(8080), "GET", "/?forge=1")
	awake["source: caller@east > reviews@north for http/reviews.shop.svc.clusterset.local 500 GET /?forge=1"]++
	until(t, "only errors are told", awake, l.counts.lines)

	stopNorth()
	if _, failed, _ := l.load(at(8080), "POST", 20); len(failed) > 0 {
		t.Errorf("the application of north is dead: %d requests failed, %q", len(failed), failed[0])
	}
	// Who is asked first, and how often before others are, is the retries' affair: what the servers were asked is what was tried.
	until(t, "20 requests that fail over", "20 requests more, each try at the server that it was for", func() string {
		sums := l.counts.sums(func(s *traffic.Series) string {
			if s.Protocol != mesh.HTTP {
				return ""
			}
			return fmt.Sprint(s.Reporter, s.Destination.Cluster)
		})
		tried, asked := sums["sourcenorth"].Attempts, sums["sourcewest"].Attempts
		if requests := sums["sourcenorth"].Requests + sums["sourcewest"].Requests; requests != 54 || asked != 20 || tried < 54 ||
			tried != sums["destinationnorth"].Requests || asked != sums["destinationwest"].Requests {
			return fmt.Sprint(sums)
		}
		return "20 requests more, each try at the server that it was for"
	})
	l.counts.mu.Lock()
	defer l.counts.mu.Unlock()
	if len(l.counts.bad) > 0 {
		t.Errorf("statistics that nobody asked for, or of another form: %q", l.counts.bad)
	}
}

// TestHostilePeers: 5,000 callers that each say to be somebody else take a bounded part of a sidecar's memory, and nothing from what its
// own application calls.
func TestHostilePeers(t *testing.T) {
	l := newLab(t)
	l.counts = &counts{all: map[traffic.Series]*traffic.Counts{}}
	west := l.cluster("west", podIP(1))
	west.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	l.server(west, 0)
	own := l.own["west-0"][RouteName(reviews.LocalHost(), 8080)]
	l.load(own, "GET", 10)

	leaf := l.ca.leaf(t, id("east", "shop", "caller"))
	cert, err := tls.X509KeyPair(leaf.chainPEM, leaf.keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
		Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true, NextProtos: []string{"h2"}, // who answers is of no interest here
	}}}
	defer client.CloseIdleConnections()
	ask := func(who string) {
		req, _ := http.NewRequest("GET", fmt.Sprintf("https://%s:%d/", podIP(1), httpPort), nil)
		req.Header.Set(traffic.PeerHeader, who)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	ask("a/a/a/http/reviews")
	before := l.proxies["west-0"].memory(t)
	const peers = 5000
	for i := range peers {
		ask(fmt.Sprintf("w-%d/%s/v1/http/reviews", i, strings.Repeat("x", 250)))
	}
	l.load(own, "GET", 10)
	const most = 2000
	until(t, "calls of the own application, and as many peers as there is room for", "20 most", func() string {
		kinds := map[traffic.Reporter]int{}
		sums := l.counts.sums(func(s *traffic.Series) string {
			if s.Code != 0 {
				kinds[s.Reporter]++
			}
			return s.Reporter.String()
		})
		if kinds[traffic.Destination] == most {
			return fmt.Sprint(sums["source"].Requests, " most")
		}
		return fmt.Sprint(sums["source"].Requests, kinds)
	})
	took := l.proxies["west-0"].memory(t) - before
	t.Logf("figure: %d of %d peers are counted: %d kB of memory, %d B each", most, peers, took>>10, took/most)
	if took > most*30_000 {
		t.Errorf("%d peers take %d bytes, want %d at most", peers, took, most*30_000)
	}
}

// memory is what an Envoy has allocated.
func (r *running) memory(t testing.TB) int {
	t.Helper()
	resp, err := r.admin.Get("http://envoy/memory")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var m struct {
		Allocated int `json:",string"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&m); err != nil {
		t.Fatal(err)
	}
	return m.Allocated
}
