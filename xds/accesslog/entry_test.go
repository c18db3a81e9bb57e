package accesslog

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var (
	web     = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1", Principal: "east.mesh.example.com/ns/shop/sa/web"}
	reviews = traffic.Party{Cluster: "west", Namespace: "shop", Workload: "reviews-v2", App: "reviews", Version: "v2", Principal: "west.mesh.example.com/ns/shop/sa/reviews"}
	noon    = time.Date(2026, 1, 2, 12, 0, 0, 5e6, time.UTC)
)

const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"

func socket(ip string, port uint32) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{Address: ip, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port}}}}
}

func told(lines ...string) map[string]string {
	return map[string]string{traffic.EntryTag: strings.Join(lines, "\n")}
}

func request() *accesslogv3.HTTPAccessLogEntry {
	return &accesslogv3.HTTPAccessLogEntry{
		ProtocolVersion: accesslogv3.HTTPAccessLogEntry_HTTP11,
		CommonProperties: &accesslogv3.AccessLogCommon{
			StartTime: timestamppb.New(noon), Duration: durationpb.New(12 * time.Millisecond),
			TimeToLastRxByte: durationpb.New(time.Millisecond), TimeToFirstUpstreamRxByte: durationpb.New(10 * time.Millisecond),
			CustomTags:            told("http/reviews.shop.svc.clusterset.local:8080", reviews.String(), "URX", "-", traceID, "spiffe://"+reviews.Principal),
			UpstreamRemoteAddress: &corev3.Address{Address: &corev3.Address_EnvoyInternalAddress{EnvoyInternalAddress: &corev3.EnvoyInternalAddress{AddressNameSpecifier: &corev3.EnvoyInternalAddress_ServerListenerName{ServerListenerName: "slots"}, EndpointId: "s0"}}},
			UpstreamLocalAddress:  socket("10.0.0.9", 41000), DownstreamLocalAddress: socket("240.240.0.1", 8080), DownstreamRemoteAddress: socket("::1", 1),
			UpstreamCluster: "outbound|8080||reviews", RouteName: "all",
		},
		Request: &accesslogv3.HTTPRequestProperties{
			RequestMethod: corev3.RequestMethod_GET, Path: "/new", OriginalPath: "/old?token=1", Authority: "reviews:8080", UserAgent: "curl\x1b[2J", ForwardedFor: "10.1.1.1", RequestId: "id", RequestBodyBytes: 3,
		},
		Response: &accesslogv3.HTTPResponseProperties{ResponseCode: wrapperspb.UInt32(503), ResponseBodyBytes: 40, ResponseCodeDetails: "via_upstream"},
	}
}

func TestHTTP(t *testing.T) {
	got, err := HTTP(web, traffic.SourceScope, request())
	want := &Entry{
		Series: traffic.Series{Source: web, Destination: reviews, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.HTTP, Code: 503, Flags: "URX"},
		Start:  noon, Duration: 12 * time.Millisecond, Served: 9 * time.Millisecond, Method: "GET", Path: "/old?token=1", Authority: "reviews:8080", Version: "HTTP/1.1",
		Details: "via_upstream", Received: 3, Sent: 40, ForwardedFor: "10.1.1.1", UserAgent: "curl?[2J", RequestID: "id", TraceID: traceID,
		Upstream: "envoy://slots/s0", UpstreamLocal: "10.0.0.9:41000", Local: "240.240.0.1:8080", Remote: "[::1]:1", Cluster: "outbound|8080||reviews", Route: "all",
	}
	if d := cmp.Diff(want, got); d != "" || err != nil {
		t.Errorf("%v (-want +got)\n%s", err, d)
	}
}

func TestTCP(t *testing.T) {
	e := &accesslogv3.TCPAccessLogEntry{
		CommonProperties: &accesslogv3.AccessLogCommon{
			CustomTags:    told("tcp/s0.outbound_.7000_._.reviews.shop.svc.clusterset.local", "", "-", "", "", "spiffe://"+web.Principal),
			TlsProperties: &accesslogv3.TLSProperties{TlsSniHostname: "s0.outbound_.7000_._.reviews.shop.svc.clusterset.local"}, ConnectionTerminationDetails: "why",
		},
		ConnectionProperties: &accesslogv3.ConnectionProperties{ReceivedBytes: 5, SentBytes: 6},
	}
	got, err := TCP(reviews, traffic.DestinationScope, e)
	want := &Entry{
		Series: traffic.Series{Reporter: traffic.Destination, Source: traffic.Party{Cluster: "east", Namespace: "shop", Principal: web.Principal}, Destination: reviews,
			Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.TCP},
		Received: 5, Sent: 6, Termination: "why", ServerName: "s0.outbound_.7000_._.reviews.shop.svc.clusterset.local",
	}
	if d := cmp.Diff(want, got); d != "" || err != nil {
		t.Errorf("%v (-want +got)\n%s", err, d)
	}
}

func TestRefused(t *testing.T) {
	for why, change := range map[string]func(*accesslogv3.HTTPAccessLogEntry){
		"no tag":                func(e *accesslogv3.HTTPAccessLogEntry) { e.CommonProperties.CustomTags = nil },
		"a tag of another form": func(e *accesslogv3.HTTPAccessLogEntry) { e.CommonProperties.CustomTags = told("http/reviews") },
		"a protocol of its own": func(e *accesslogv3.HTTPAccessLogEntry) {
			e.CommonProperties.CustomTags = told("ftp/reviews", "", "", "", "", "")
		},
		"a connection": func(e *accesslogv3.HTTPAccessLogEntry) {
			e.CommonProperties.CustomTags = told("tcp/reviews", "", "", "", "", "")
		},
	} {
		e := request()
		if change(e); true {
			if got, err := HTTP(web, traffic.SourceScope, e); err == nil {
				t.Errorf("%s: read as %+v", why, got)
			}
		}
	}
}

func TestClean(t *testing.T) {
	for _, test := range []struct {
		in, want string
		most     int
	}{
		{"/a b", "/a b", 10},
		{"a\r\nb\x00\u202e\u0085", "a??b???", 20},
		{"\xff\xfe", "??", 10},
		{"grüße", "gr", 3},
		{"grüße", "grü", 4},
		{"€€", "€", 5},
	} {
		if got := Clean(test.in, test.most); got != test.want {
			t.Errorf("Clean(%q, %d) = %q, want %q", test.in, test.most, got, test.want)
		}
	}
}

// FuzzHTTP: whatever a caller has Envoy say, what is made of it can be shown.
func FuzzHTTP(f *testing.F) {
	seed := request()
	seed.Request.Path = strings.Repeat("/\x1b]", 1<<15)
	for _, e := range []*accesslogv3.HTTPAccessLogEntry{request(), seed} {
		raw, err := proto.Marshal(e)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		var e accesslogv3.HTTPAccessLogEntry
		if proto.Unmarshal(raw, &e) != nil {
			return
		}
		got, err := HTTP(web, traffic.DestinationScope, &e)
		if err != nil {
			return
		}
		if err := got.Validate(); err != nil || got.Destination != web || got.Duration < 0 || got.Served < 0 {
			t.Fatalf("%+v: %v", got, err)
		}
		for _, text := range []string{got.Method, got.Path, got.Authority, got.Details, got.Termination, got.Failure, got.ForwardedFor, got.UserAgent, got.RequestID,
			got.TraceID, got.Upstream, got.UpstreamLocal, got.Local, got.Remote, got.Cluster, got.Route, got.ServerName} {
			if len(text) > 3*MaxPath || !utf8.ValidString(text) || text != Clean(text, len(text)) {
				t.Fatalf("%q cannot be shown", text)
			}
		}
	})
}
