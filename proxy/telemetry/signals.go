package telemetry

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

// This file takes what a proxy's Envoy says about single calls, and hands it on to the control plane. It holds little: what there is no
// room for is lost, and counted. Calls never wait for it.

const (
	// maxBytes bounds what waits of spans, and of logs: some 600 spans.
	maxBytes = 1 << 20
	// tellLate is how long a control plane may take for an answer.
	tellLate = 10 * time.Second
	// unwrittenLate is how long calls that are missing in access logs wait for others: a full disk takes none of them.
	unwrittenLate = time.Second
)

// Signals is what waits for the control plane. The zero value is empty.
type Signals struct {
	arrived bell.Bell // rung when something came
	change  atomic.Pointer[func([]byte) []byte]

	mu          sync.Mutex // guards all below
	spans, logs []byte     // OpenTelemetry's TracesData and LogsData: several are one when they stand one after the other
	lost, said  uint64     // ever, and how many of them the control plane knows of
	unwritten   uint64     // calls that no access log has, and the control plane does not know of
	why         string
	open        *workloadpb.SignalsRequest
}

// Change has f make of each encoded TracesData what is told of it from now on; nil: all of it as it is.
func (s *Signals) Change(f func(spans []byte) []byte) {
	if f == nil {
		s.change.Store(nil)
		return
	}
	s.change.Store(&f)
}

// AddLogs takes an encoded LogsData of n records.
func (s *Signals) AddLogs(data []byte, n int) { s.add(&s.logs, data, n) }

// Unwritten notes n calls that could not be written into access logs, and why.
func (s *Signals) Unwritten(n uint64, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unwritten == 0 {
		time.AfterFunc(unwrittenLate, s.arrived.Ring)
	}
	s.unwritten, s.why = s.unwritten+n, why
}

func (s *Signals) add(to *[]byte, data []byte, n int) {
	s.mu.Lock()
	if len(*to)+len(data) <= maxBytes {
		*to = append(*to, data...)
	} else {
		s.lost += uint64(n)
	}
	s.mu.Unlock()
	s.arrived.Ring()
}

// next is what there is to tell, nil: nothing. It is the same until it was taken.
func (s *Signals) next() *workloadpb.SignalsRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil && (len(s.spans)+len(s.logs) > 0 || s.unwritten > 0) {
		s.open = &workloadpb.SignalsRequest{Spans: s.spans, Logs: s.logs, Lost: s.lost - s.said, Unwritten: s.unwritten, UnwrittenWhy: s.why}
		s.spans, s.logs, s.said, s.unwritten, s.why = nil, nil, s.lost, 0, ""
	}
	return s.open
}

func (s *Signals) taken() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = nil
}

// Tell tells a control plane until ctx ends, or it does not take something: that is the first for the next one.
func (s *Signals) Tell(ctx context.Context, client workloadrpc.SignalsClient) error {
	tell := func(r *workloadpb.SignalsRequest) error {
		ctx, cancel := context.WithTimeout(ctx, tellLate)
		defer cancel()
		_, err := client.Tell(ctx, r)
		return err
	}
	for range s.arrived.Watch(ctx) {
		for r := s.next(); r != nil; r = s.next() {
			if err := tell(r); err != nil {
				return err
			}
			s.taken()
		}
	}
	return ctx.Err()
}

// Families is what there is to say about them.
func (s *Signals) Families() []*dto.MetricFamily {
	s.mu.Lock()
	defer s.mu.Unlock()
	return []*dto.MetricFamily{
		metrics.Counter("isthmus_agent_signals_lost_total", "Spans and log records dropped because the control plane was not accepting them and the proxy's buffer was full.", float64(s.lost)),
	}
}

// Register has a server take spans as OpenTelemetry's TraceService. They are not read here: a request that is not known to have any fields keeps
// its bytes.
func (s *Signals) Register(server *grpc.Server) {
	export := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var request emptypb.Empty
		if err := decode(&request); err != nil {
			return nil, err
		}
		data := request.ProtoReflect().GetUnknown()
		if f := s.change.Load(); f != nil {
			data = (*f)(data)
		}
		s.add(&s.spans, data, count(data))
		return &emptypb.Empty{}, nil
	}
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "opentelemetry.proto.collector.trace.v1.TraceService", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Export", Handler: export}},
	}, s)
}

// count is how many spans an encoded TracesData has.
func count(data []byte) int { return within(data, 1, 2, 2) }

// within counts the fields that are below each other by these numbers.
func within(data []byte, path ...protowire.Number) (n int) {
	if len(path) == 0 {
		return 1
	}
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeTag(data)
		if size < 0 {
			return n
		}
		data = data[size:]
		if size = protowire.ConsumeFieldValue(number, kind, data); size < 0 {
			return n
		}
		if number == path[0] && kind == protowire.BytesType {
			part, _ := protowire.ConsumeBytes(data)
			n += within(part, path[1:]...)
		}
		data = data[size:]
	}
	return n
}
