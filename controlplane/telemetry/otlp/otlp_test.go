package otlp

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	logscollectorpb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var self = traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1"}

func call() []traffic.Span {
	return []traffic.Span{{
		Trace: traffic.TraceID{15: 1}, ID: traffic.SpanID{7: 1}, Start: time.Unix(1, 0), Took: time.Second, Method: "GET",
		Series: traffic.Series{Source: self, Protocol: mesh.HTTP, Service: "reviews.shop.svc.cluster.local", Code: 503},
	}}
}

func sender(t *testing.T, c Config) *Sender {
	t.Helper()
	s, err := New(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.pause = func(context.Context, time.Duration) {}
	return s
}

// run has a sender send until all is sent or lost.
func run(t *testing.T, s *Sender) Status {
	t.Helper()
	for m, ok := s.next(); ok; m, ok = s.next() {
		s.send(t.Context(), m)
	}
	return s.Status()
}

// collector is OpenTelemetry's generated service.
type collector struct {
	collectorpb.UnimplementedTraceServiceServer
	got    chan string
	refuse []error // what the first calls are answered
}

func (c *collector) note(ctx context.Context, what string) error {
	if len(c.refuse) > 0 {
		err := c.refuse[0]
		c.refuse = c.refuse[1:]
		return err
	}
	md, _ := metadata.FromIncomingContext(ctx)
	c.got <- what + " " + strings.Join(md.Get("authorization"), "")
	return nil
}

type logsOf struct {
	logscollectorpb.UnimplementedLogsServiceServer
	of *collector
}

func (c *collector) Export(ctx context.Context, r *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	return &collectorpb.ExportTraceServiceResponse{}, c.note(ctx, describe(r.ResourceSpans))
}

func (l logsOf) Export(ctx context.Context, r *logscollectorpb.ExportLogsServiceRequest) (*logscollectorpb.ExportLogsServiceResponse, error) {
	return &logscollectorpb.ExportLogsServiceResponse{}, l.of.note(ctx, "log of "+r.ResourceLogs[0].Resource.Attributes[0].Value.GetStringValue())
}

func describe(all []*tracepb.ResourceSpans) string {
	s := all[0].ScopeSpans[0].Spans[0]
	return all[0].Resource.Attributes[0].Value.GetStringValue() + ": " + s.Name + ", " + s.Status.Code.String()
}

const want = "web.shop: GET reviews.shop.svc.cluster.local, STATUS_CODE_ERROR"

// TestHTTP also has a collector whose certificate is not trusted.
func TestHTTP(t *testing.T) {
	got := make(chan string, 1)
	answers := []int{503, 200}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := answers[0]
		answers = answers[1:]
		w.WriteHeader(code)
		if code == 200 {
			var data tracepb.TracesData
			body, _ := io.ReadAll(r.Body)
			if err := proto.Unmarshal(body, &data); err != nil {
				t.Error(err)
			}
			got <- r.URL.Path + " " + describe(data.ResourceSpans) + " " + r.Header.Get("Authorization")
		}
	}))
	defer server.Close()
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	s := sender(t, Config{Endpoint: server.URL + "/otlp/", CA: ca, Headers: "authorization=Bearer%20x"})
	s.Spans(self, call())
	if status := run(t, s); status.Sent != 1 || status.Lost != 0 || status.Err != nil {
		t.Errorf("after one answer of 503: %+v", status)
	}
	if said := <-got; said != "/otlp/v1/traces "+want+" Bearer x" {
		t.Errorf("it got %q", said)
	}
	stranger := sender(t, Config{Endpoint: server.URL})
	stranger.Spans(self, call())
	if status := run(t, stranger); status.Lost != 1 || status.Err == nil {
		t.Errorf("a collector with a certificate of nobody's is sent to: %+v", status)
	}
}

func TestGRPC(t *testing.T) {
	server := httptest.NewTLSServer(nil) // for its certificate
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &collector{got: make(chan string, 2), refuse: []error{status.Error(codes.Unavailable, "soon"), status.Error(codes.InvalidArgument, "never")}}
	g := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&server.TLS.Certificates[0])))
	collectorpb.RegisterTraceServiceServer(g, c)
	logscollectorpb.RegisterLogsServiceServer(g, logsOf{of: c})
	go func() { _ = g.Serve(listener) }() // ends with Stop
	defer g.Stop()

	s := sender(t, Config{Endpoint: "grpc://" + listener.Addr().String(), CA: ca, Headers: "authorization=x"})
	defer s.to.close()
	s.Spans(self, call())
	if status := run(t, s); status.Lost != 1 || !errors.As(status.Err, new(refusal)) {
		t.Errorf("a message that is never taken is sent for ever: %+v", status)
	}
	forged, err := proto.Marshal(&logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{{Resource: resourceOf(self, "somebody else"), ScopeLogs: []*logspb.ScopeLogs{{LogRecords: []*logspb.LogRecord{{}}}}}}})
	if err != nil {
		t.Fatal(err)
	}
	s.Spans(self, call())
	if err := s.Logs(self, forged); err != nil {
		t.Error(err)
	}
	if status := run(t, s); status.Sent != 2 || status.Err != nil {
		t.Errorf("a span and a log record: %+v", status)
	}
	if spans, logs := <-c.got, <-c.got; spans != want+" x" || logs != "log of web.shop x" {
		t.Errorf("it got %q and %q", spans, logs)
	}
}

// TestDead: nobody waits for a collector that is not there, and what waits for it is bounded.
func TestDead(t *testing.T) {
	s := sender(t, Config{Endpoint: "http://127.0.0.1:1"})
	size := len(encodeSpans(self, call()))
	for range maxWaiting/size + 10 {
		s.Spans(self, call())
	}
	if got := s.Status().Lost; got < 10 || s.size > maxWaiting {
		t.Errorf("%d bytes wait, %d spans are lost", s.size, got)
	}
	s.waiting = s.waiting[:1]
	if status := run(t, s); status.Sent != 0 || status.Err == nil {
		t.Errorf("nobody is there, and it is %+v", status)
	}
}

func TestConfig(t *testing.T) {
	for why, c := range map[string]Config{
		"host is missing":  {Endpoint: "localhost:4317"},
		"another scheme":   {Endpoint: "ftp://localhost"},
		"no authorities":   {Endpoint: "https://localhost", CA: "/nowhere"},
		"half a header":    {Endpoint: "https://localhost", Headers: "secret"},
		"a header's end":   {Endpoint: "https://localhost", Headers: "a=secret%0d%0a"},
		"no certificate":   {Endpoint: "https://localhost", CA: os.DevNull},
		"an escape's half": {Endpoint: "https://localhost", Headers: "a=secret%"},
	} {
		if _, err := New(c, nil); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", why, err)
		}
	}
	c := Config{Headers: "a=b"}.FromEnvironment(func(name string) string {
		return map[string]string{"OTEL_EXPORTER_OTLP_HEADERS": "c=d", "OTEL_EXPORTER_OTLP_CERTIFICATE": "ca", "OTEL_EXPORTER_OTLP_INSECURE": "true"}[name]
	})
	if c != (Config{Headers: "a=b", CA: "ca", Insecure: true}) {
		t.Errorf("from flags and environment: %+v", c)
	}
}
