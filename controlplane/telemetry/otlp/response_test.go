package otlp

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	logscollectorpb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// scripted answers the first export as it is told, and accepts later ones.
type scripted struct {
	calls    atomic.Int32
	response proto.Message
	err      error       // gRPC
	code     int         // HTTP
	header   http.Header // HTTP
}

func (c *scripted) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if c.calls.Add(1) > 1 {
		return
	}
	w.Header().Set("Content-Type", "application/x-protobuf")
	for name, values := range c.header {
		w.Header()[name] = values
	}
	w.WriteHeader(max(c.code, http.StatusOK))
	body, _ := proto.Marshal(c.response)
	w.Write(body)
}

func (c *scripted) export(_ any, stream grpc.ServerStream) error {
	if c.calls.Add(1) > 1 {
		return stream.SendMsg(&collectorpb.ExportTraceServiceResponse{})
	}
	if c.err != nil {
		return c.err
	}
	return stream.SendMsg(c.response)
}

// exportTo sends one message of three items, and returns the status and the pauses between attempts.
func exportTo(t *testing.T, c *scripted, scheme string, k kind) (Status, []time.Duration) {
	t.Helper()
	var address string
	if scheme == "http" {
		server := httptest.NewServer(c)
		defer server.Close()
		address = server.Listener.Addr().String()
	} else {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.UnknownServiceHandler(c.export))
		go server.Serve(l)
		defer server.Stop()
		address = l.Addr().String()
	}
	s := sender(t, Config{Endpoint: scheme + "://" + address, Insecure: true})
	defer s.to.close()
	var pauses []time.Duration
	s.pause = func(_ context.Context, d time.Duration) { pauses = append(pauses, d) }
	s.add(piece{kind: k, n: 3})
	return run(t, s), pauses
}

func TestPartialSuccessCountsRejectedItems(t *testing.T) {
	spans := func(n int64) proto.Message {
		return &collectorpb.ExportTraceServiceResponse{PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: n, ErrorMessage: "too old"}}
	}
	records := &logscollectorpb.ExportLogsServiceResponse{PartialSuccess: &logscollectorpb.ExportLogsPartialSuccess{RejectedLogRecords: 1, ErrorMessage: "too old"}}
	for _, tt := range []struct {
		reason   string
		kind     kind
		response proto.Message
		lost     uint64
	}{
		{"spans", traces, spans(2), 2},
		{"log records", logs, records, 1},
		{"only a warning", traces, spans(0), 0},
		{"more than was sent", traces, spans(99), 3},
		{"a negative count", traces, spans(-1), 0},
	} {
		for _, scheme := range []string{"http", "grpc"} {
			got, pauses := exportTo(t, &scripted{response: tt.response}, scheme, tt.kind)
			reported := got.Err != nil && strings.Contains(got.Err.Error(), "too old")
			if got.Lost != tt.lost || got.Sent != 3-tt.lost || len(pauses) > 0 || reported != (tt.lost > 0) {
				t.Errorf("%s over %s: %+v after %d retries; want %d lost and no retry", tt.reason, scheme, got, len(pauses), tt.lost)
			}
		}
	}
}

func TestRetryDelayOfCollector(t *testing.T) {
	retryInfo := func(code codes.Code, d time.Duration) error {
		st, err := status.New(code, "busy").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(d)})
		if err != nil {
			t.Fatal(err)
		}
		return st.Err()
	}
	after := func(value string) http.Header {
		return http.Header{"Retry-After": {value}, "Date": {"Mon, 02 Jan 2006 15:04:05 GMT"}}
	}
	for _, tt := range []struct {
		reason, scheme string
		collector      *scripted
		want           []time.Duration // none: not retried
	}{
		{"seconds", "http", &scripted{code: 429, header: after("7")}, []time.Duration{7 * time.Second}},
		{"a date, by the collector's clock", "http", &scripted{code: 503, header: after("Mon, 02 Jan 2006 15:04:35 GMT")}, []time.Duration{30 * time.Second}},
		{"no shorter than the backoff", "http", &scripted{code: 503, header: after("0")}, []time.Duration{time.Second}},
		{"unreadable", "http", &scripted{code: 503, header: after("soon")}, []time.Duration{time.Second}},
		{"limited", "http", &scripted{code: 429, header: after("99999999999999")}, []time.Duration{5 * time.Minute}},
		{"a permanent error", "http", &scripted{code: 400, header: after("7")}, nil},
		{"RetryInfo", "grpc", &scripted{err: retryInfo(codes.Unavailable, 7*time.Second)}, []time.Duration{7 * time.Second}},
		{"exhausted, with RetryInfo", "grpc", &scripted{err: retryInfo(codes.ResourceExhausted, 0)}, []time.Duration{time.Second}},
		{"exhausted for good", "grpc", &scripted{err: status.Error(codes.ResourceExhausted, "too large")}, nil},
	} {
		got, pauses := exportTo(t, tt.collector, tt.scheme, traces)
		if !slices.Equal(pauses, tt.want) || got.Sent != uint64(3*len(tt.want)) {
			t.Errorf("%s: pauses %v and %+v, want %v", tt.reason, pauses, got, tt.want)
		}
	}
}
